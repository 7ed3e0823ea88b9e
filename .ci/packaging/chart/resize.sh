# resize add|remove NAME DOMAIN REPLICAS: adds the members below REPLICAS, or removes the others.
# The cluster refuses a change that would cost its quorum, so each step is repeated until it shows.
set -u
verb=$1 name=$2 domain=$3 replicas=$4
endpoints=
for number in $(seq 0 $((replicas - 1))); do
  endpoints=${endpoints:+$endpoints,}https://$name-$number.$domain:2379
done
export ETCDCTL_ENDPOINTS="$endpoints"

# A quorum answers, so an upgrade that changes replicas does not begin without one.
list() { until members=$(trine member list); do sleep 2; done; }
id_at() { echo "$members" | grep -F ", $1," | cut -d, -f1; }

list
if [ "$verb" = add ]; then
  for number in $(seq 0 $((replicas - 1))); do
    url=https://$name-$number.$domain:2380
    while [ -z "$(id_at "$url")" ]; do
      trine member add "$name-$number" --peer-urls "$url" || sleep 3
      list
    done
  done
else
  for number in $(seq 4 -1 "$replicas"); do
    while id=$(id_at "https://$name-$number.$domain:2380") && [ -n "$id" ]; do
      trine member remove "$id" || sleep 3
      list
    done
  done
fi
