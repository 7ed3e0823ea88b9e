// Workloads of tests/bench/large.py: updates of pods, large transactions, lists by RangeStream,
// many leases.
#pragma once
#include "workloads.hh"

// A pod of about 4 KiB in protobuf after `updates` updates. Each flips one of its five conditions,
// and changes that condition's time, the time of its managed fields, and the lengths around them.
inline std::string pod(uint32_t number, uint64_t updates) {
  const auto text = [number](size_t size, uint64_t salt) {
    std::string made;
    for (uint64_t i = 0; made.size() < size; i++)
      made += "\"f:app.kubernetes.io/" + std::to_string(mixed(number * 4096 + salt * 256 + i)) + "\":{},";
    return made.substr(0, size);
  };
  const auto time = [number](uint64_t update) { return 1790000000 + number + update * 37; };
  std::string meta, status, object, stored("k8s\0", 4);
  message::put_bytes(meta, 1, text(500, 1));
  message::put_number(meta, 4, time(updates));
  message::put_bytes(meta, 17, text(1500, 2));
  const char *types[] = {"PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady",
                         "PodScheduled"};
  for (uint64_t i = 0; i < 5; i++) {
    const uint64_t flips = (updates + 4 - i) / 5;
    std::string condition;
    message::put_bytes(condition, 1, types[i]);
    message::put_bytes(condition, 2, flips % 2 ? "False" : "True");
    message::put_number(condition, 4, time(flips * 5 + i));
    message::put_bytes(condition, 5, flips % 2 ? "ContainersNotReady" : "");
    message::put_bytes(status, 2, condition);
  }
  message::put_bytes(status, 8, text(600, 3));
  message::put_bytes(object, 1, meta);
  message::put_bytes(object, 2, text(1250, 4));
  message::put_bytes(object, 3, status);
  message::put_bytes(stored, 2, object);
  return stored;
}

// Creates the pods, then updates random ones as the apiserver does. Each lane owns every n-th pod.
struct Pods : Workload {
  Pods(Population p, uint64_t updates, uint32_t lanes)
      : keys(std::move(p)), left(updates), lanes(lanes), mods(keys.count), counts(keys.count) {
    if (keys.count < lanes) throw std::runtime_error("pods: fewer keys than streams");
  }
  const hpack::Constant &method() const override { return path::txn; }
  bool request(Lane &lane, uint32_t number, std::string &out) override {
    const uint64_t own = (keys.count - number + lanes - 1) / lanes;
    const bool creates = lane.left < own;
    if (!creates && !left) return false;
    left -= !creates;
    const auto key = uint32_t(lane.key = number + lanes * (creates ? lane.left++ : scattered(own)));
    message::guarded_put(out, keys.key(key), pod(key, counts[key]++), mods[key], !creates);
    return true;
  }
  const char *check(Lane &lane, std::string_view reply) override {
    const auto txn = message::txn_reply(reply);
    mods[lane.key] = txn.revision;
    return txn.succeeded ? nullptr : "pods: the guard failed on a key of our own";
  }
  Population keys;
  uint64_t left, lanes;
  std::vector<uint64_t> mods, counts;
};

// Fills a store quickly, 128 puts a transaction: each key once, then `updates` more puts. With
// updates the values are pods, and each transaction takes evenly spread keys from a random one on.
struct Batches : Workload {
  Batches(Population p, size_t size, uint64_t updates)
      : keys(std::move(p)), values(size), total(keys.count + updates),
        counts(updates ? keys.count : 0) {
    if (keys.count < PUTS) throw std::runtime_error("batches: fewer than 128 keys");
  }
  const hpack::Constant &method() const override { return path::txn; }
  bool request(Lane &, uint32_t, std::string &out) override {
    const bool creates = done < keys.count;
    const uint64_t count = std::min(PUTS, (creates ? keys.count : total) - done);
    const uint64_t first = creates ? done : scattered(keys.count);
    out.clear();
    for (uint64_t i = 0; i < count; i++) {
      const auto key = uint32_t((first + i * (creates ? 1 : keys.count / PUTS)) % keys.count);
      const auto value = counts.empty() ? values.unrelated(key, clock_ns()) : pod(key, counts[key]++);
      message::put_request(put, keys.key(key), value);
      operation.clear();
      message::put_bytes(operation, 2, put);
      message::put_bytes(out, 2, operation);
    }
    done += count;
    return count;
  }
  const char *check(Lane &, std::string_view reply) override {
    return message::txn_reply(reply).succeeded ? nullptr : "batches: a transaction failed";
  }
  static constexpr uint64_t PUTS = 128;
  Population keys;
  Values values;
  uint64_t total, done = 0;
  std::vector<uint64_t> counts;
  std::string put, operation;
};

// The whole population by one RangeStream.
struct StreamedList : Workload {
  StreamedList(Population p, size_t size) : keys(std::move(p)), values(size) {}
  const hpack::Constant &method() const override { return path; }
  bool chunked() const override { return true; }
  bool request(Lane &lane, uint32_t, std::string &out) override {
    lane.left = keys.count;
    lane.cursor.clear();
    out = message::range_request(keys.prefix, keys.end(), 0);
    return true;
  }
  // The verdict on the last chunk counts. A wrong key is not counted, so it is missing then.
  const char *check(Lane &lane, std::string_view reply) override {
    for (message::Fields f(reply); f.next();) {
      message::read_range(f.bytes, read);
      for (auto &kv : read.kvs) {
        lane.left -= kv.key > lane.cursor && values.match(kv.value, Population::number(kv.key));
        lane.cursor = kv.key;
      }
    }
    return lane.left || read.count != keys.count ? "stream: keys are missing or wrong" : nullptr;
  }
  const hpack::Constant path{":path", "/etcdserverpb.KV/RangeStream"};
  Population keys;
  Values values;
  message::RangeReply read;
};

struct Grants : Workload {
  explicit Grants(uint64_t count) : left(count) {}
  const hpack::Constant &method() const override { return path::grant; }
  bool request(Lane &, uint32_t, std::string &out) override {
    if (!left) return false;
    left--;
    out.clear();
    message::put_number(out, 1, 3600);
    return true;
  }
  const char *check(Lane &, std::string_view reply) override {
    for (message::Fields f(reply); f.next();)
      if (f.field == 2) return nullptr;
    return "grant: no lease id";
  }
  uint64_t left;
};
