// GETs as kube-apiserver 1.38 serves them from its watch cache, beside its updates.
//
// Each resource has one connection, with one watch that asks for no previous values. A GET reads
// the current revision by a Range of a missing key, and ends when the watch has come that far, by
// an event or by a progress answer. The apiserver asks for progress on a timer of 100 ms, which
// would hide the server's share. Here a waiting GET asks at once, and the timer only repeats a
// request that got no answer.
#pragma once
#include <set>

#include "watch.hh"

struct CachedGetPlan {
  Address to;
  std::string prefix;
  uint32_t resources = 4, keys = 1000, streams = 4;
  double warmup_s = 0.5, seconds = 5, writes = 500;
  double rate = 0;  // GETs a second; 0: `streams` closed loops for each resource
  size_t value = 2048;
  std::vector<int> server_pids;
};

class CachedGets : public http2::Receiver {
 public:
  CachedGets(const CachedGetPlan &plan, Pool &pool, Caller &caller) : plan_(plan), pool_(pool) {
    if (plan.keys < kWriters) throw std::runtime_error("keys: at least 64");
    for (uint32_t i = 0; i < plan.resources; i++) {
      const Population keys{plan.prefix + "resource-" + std::to_string(i) + "/", plan.keys};
      resources_.emplace_back(TxnUpdate(keys, plan.value, kWriters, caller));
      resources_.back().link = &pool.add(plan.to, *this);
    }
    first_link_ = resources_[0].link->index;
  }

  Line run() {
    for (auto &r : resources_) {
      r.watch = &r.link->open(path::watch, kWatch, {}, true);
      const auto &keys = r.updates.keys;
      r.link->send(*r.watch, message::watch_request(keys.prefix, keys.end(), 0, false), false);
    }
    if (!wait_until([&] { return created_ == plan_.resources; }))
      throw std::runtime_error("waited in vain: watches created");
    started_ = clock_ns();  // before the timer starts, so that each of its ticks finds work due
    Timer timer(pool_, std::max({plan_.rate, plan_.writes, 100.0}));
    if (plan_.rate <= 0)
      for (auto &r : resources_)
        for (uint32_t s = 0; s < plan_.streams; s++) begin_get(r, started_);
    const uint64_t warm = started_ + uint64_t(plan_.warmup_s * 1e9);
    const uint64_t end = warm + uint64_t(plan_.seconds * 1e9);
    for (uint64_t now = started_; now < end; now = clock_ns()) {
      if (!measuring_ && now >= warm) {
        measuring_ = true;
        window_.open(plan_.server_pids);
      }
      begin_due(now);
      repeat_progress(now);
      pool_.turn(100);
      timer.drain();
    }
    window_.close(plan_.server_pids);
    measuring_ = false;
    stopping_ = true;
    wait_until([&] {
      timer.drain();
      repeat_progress(clock_ns());
      return !open_ && !unseen();
    });
    return report();
  }

  void message(http2::Connection &c, http2::Stream &s, std::string_view m) override {
    Resource &r = resources_[c.index - first_link_];
    if (s.lane == kWatch) return watched(r, m);
    if (s.lane < kWriters) return updated(r, r.writers[s.lane], m);
    Get get = reading_.at(s.lane);
    message::read_range(m, read_);
    if (read_.count || !read_.kvs.empty()) fail("get: a missing key was found");
    if (read_.revision < get.revision) fail("get: older than an acknowledged write");
    get.revision = read_.revision;
    r.waiting.push_back(get);
    serve(r);
  }

  void ended(http2::Connection &c, http2::Stream &s, int status, const std::string &why) override {
    if (status || s.lane == kWatch || s.messages != 1)
      throw std::runtime_error("grpc-status " + std::to_string(status) + ": " + why);
    if (s.lane >= kWriters) return void(reading_.erase(s.lane));
    resources_[c.index - first_link_].idle.push_back(s.lane);
    open_--;
  }

 private:
  static constexpr uint32_t kWriters = 64, kWatch = UINT32_MAX;  // lanes between them are GETs
  static constexpr uint64_t kRepeatNs = 100000000;

  struct Get {
    uint64_t began, revision;
  };
  struct Resource {
    explicit Resource(TxnUpdate u) : updates(std::move(u)), writers(kWriters) {
      for (uint32_t i = 0; i < kWriters; i++) idle.push_back(i);
    }
    TxnUpdate updates;
    std::vector<Lane> writers;
    std::vector<uint32_t> idle;
    http2::Connection *link = nullptr;
    http2::Stream *watch = nullptr;
    uint64_t cached = 0, asked = 0;  // how far the watch has come; when progress was asked for
    std::vector<Get> waiting;
    std::set<uint64_t> unseen, unacknowledged;  // revisions with only an answer, only an event
  };

  // By the clock, whatever happens: a late GET counts from when it was due.
  void begin_due(uint64_t now) {
    const auto due = [&](uint64_t n, double rate) { return started_ + uint64_t(n * 1e9 / rate); };
    for (; plan_.rate > 0 && due(gets_, plan_.rate) <= now; gets_++)
      begin_get(resources_[scattered(plan_.resources)], due(gets_, plan_.rate));
    for (; plan_.writes > 0 && due(writes_, plan_.writes) <= now; writes_++) {
      Resource &r = resources_[scattered(plan_.resources)];
      if (r.idle.empty()) return;
      const uint32_t lane = r.idle.back();
      r.idle.pop_back();
      r.updates.request(r.writers[lane], lane, request_);
      r.link->send(r.link->open(path::txn, lane, {}, false), request_, true);
      open_++;
    }
  }

  void begin_get(Resource &r, uint64_t at) {
    reading_[next_lane_] = {at, acknowledged_};
    const auto request = message::range_request(r.updates.keys.prefix, {}, 1);
    r.link->send(r.link->open(path::range, next_lane_++, {}, false), request, true);
    open_++;
  }

  void updated(Resource &r, Lane &lane, std::string_view m) {
    if (const char *wrong = r.updates.check(lane, m)) return fail(wrong);
    const uint64_t revision = r.updates.mods[lane.key];
    acknowledged_ = std::max(acknowledged_, revision);
    if (r.unacknowledged.erase(revision)) return;
    if (revision <= r.cached) return fail("watch: went past an event");
    r.unseen.insert(revision);
  }

  void watched(Resource &r, std::string_view m) {
    uint64_t head = 0;
    bool created = false, has_events = false;
    for (message::Fields f(m); f.next();) {
      if (f.field == 1) head = message::revision(f.bytes);
      if (f.field == 3) created = f.number;
      if (f.field == 4 && f.number) fail("a watch was canceled");
      if (f.field == 11) has_events = true, event(r, f.bytes);
    }
    if (created) return void(created_++);
    if (!has_events) {
      if (head < r.cached) fail("progress: went back");
      r.cached = head;
      r.asked = 0;
      progress_answers_ += measuring_;
    }
    if (!r.unseen.empty() && *r.unseen.begin() <= r.cached) {
      fail("watch: went past an event");
      r.unseen.erase(r.unseen.begin());
    }
    serve(r);
  }

  void event(Resource &r, std::string_view e) {
    message::KeyValue kv;
    for (message::Fields f(e); f.next();) {
      if (f.field == 2) kv = message::key_value(f.bytes);
      if (f.field == 3) fail("event: a previous value that was not asked for");
    }
    const uint32_t number = Population::number(kv.key);
    if (kv.key != r.updates.keys.key(number) || !r.updates.values.match(kv.value, number))
      return fail("event: not our update");
    if (kv.mod <= r.cached) return fail("event: repeated or out of order");
    r.cached = kv.mod;
    if (!r.unseen.erase(kv.mod)) r.unacknowledged.insert(kv.mod);
  }

  // End the GETs that the cache can serve; ask for progress for the others.
  void serve(Resource &r) {
    const uint64_t now = clock_ns();
    std::vector<Get> waiting;
    waiting.swap(r.waiting);
    for (const Get &get : waiting) {
      if (get.revision > r.cached) {
        r.waiting.push_back(get);
        continue;
      }
      if (measuring_) latencies_.add(now - get.began);
      open_--;
      if (plan_.rate <= 0 && !stopping_) begin_get(r, now);
    }
    if (!r.waiting.empty() && !r.asked) ask_progress(r, now);
  }

  void repeat_progress(uint64_t now) {
    for (auto &r : resources_)
      if (!r.waiting.empty() && now >= r.asked + kRepeatNs) {
        progress_repeats_ += measuring_;
        ask_progress(r, now);
      }
  }

  void ask_progress(Resource &r, uint64_t now) {
    r.asked = now;
    r.link->send(*r.watch, std::string_view("\x1a\x00", 2), false);
  }

  uint64_t unseen() const {
    uint64_t n = 0;
    for (auto &r : resources_) n += r.unseen.size();
    return n;
  }

  template <typename Done>
  bool wait_until(Done done) {
    const uint64_t until = clock_ns() + 20000000000u;
    while (!done()) {
      if (clock_ns() > until) return false;
      pool_.turn(20);
    }
    return true;
  }

  void fail(const std::string &why) {
    if (!failed_++) first_failure_ = why;
  }

  Line report() {
    Line line;
    const double n = double(latencies_.count());
    line.put("requests", latencies_.count()).put("rps", n / window_.seconds());
    window_.put(line, n).latency(latencies_);
    line.put("writes", writes_).put("progress_answers", progress_answers_);
    line.put("progress_repeats", progress_repeats_).put("unanswered", open_).put("lost", unseen());
    return line.put("errors", failed_).put("first_error", first_failure_);
  }

  const CachedGetPlan &plan_;
  Pool &pool_;
  std::deque<Resource> resources_;
  std::map<uint32_t, Get> reading_;  // by lane; `revision` is the least that the Range may tell
  message::RangeReply read_;
  Histogram latencies_;
  Window window_;
  std::string request_, first_failure_;
  uint64_t started_ = 0, gets_ = 0, writes_ = 0, open_ = 0, acknowledged_ = 0, failed_ = 0;
  uint64_t progress_answers_ = 0, progress_repeats_ = 0;
  uint32_t created_ = 0, next_lane_ = kWriters;
  int first_link_ = 0;
  bool measuring_ = false, stopping_ = false;
};
