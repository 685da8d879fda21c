#!/usr/bin/env bash
# Runs a cluster of three nodes on this machine until Ctrl-C.
set -euo pipefail

if [ $# -ne 2 ]; then
    echo "usage: $0 BINARY DIRECTORY" >&2
    exit 2
fi
tanda=$1
dir=$2
mkdir -p "$dir"
if [ ! -s "$dir/secret" ]; then
    (umask 077 && od -An -N32 -tx1 /dev/urandom | tr -d ' \n' >"$dir/secret")
fi

pids=()
stop() {
    trap '' INT TERM
    kill "${pids[@]}" 2>/dev/null || true
    wait
}
trap stop EXIT
trap 'exit 0' INT TERM

# Each node has its own process group, so that Ctrl-C reaches it only through `stop`: a second signal
# would cut its shutdown short.
set -m
# The first node has the default ports, and each further node adds 10.
for n in 0 1 2; do
    at() { echo "127.0.0.1:$(($1 + n * 10))"; }
    init=$([ $n = 0 ] && echo true || echo false)
    # Without an address, which an empty variable means, the node also serves Amaquet's SDKs.
    amaquet=$([ $n = 0 ] || at 7272)
    TANDA_AMAQUET=$amaquet "$tanda" serve --data-dir "$dir/node-$((n + 1))" \
        --fila "$(at 5555)" --amqp "$(at 5672)" --firemq "$(at 5673)" \
        --http "$(at 15672)" --cluster-listen "$(at 5560)" \
        --cluster-secret-file "$dir/secret" --cluster-init="$init" \
        --cluster-join 127.0.0.1:5560,127.0.0.1:5570,127.0.0.1:5580 \
        </dev/null >"$dir/node-$((n + 1)).log" 2>&1 &
    pids+=($!)
done
set +m

echo "directory  process  Fila             AMQP             FireMQ           Amaquet          web UI"
for n in 0 1 2; do
    log="$dir/node-$((n + 1)).log"
    until grep -qs '^ready in' "$log"; do
        kill -0 "${pids[n]}" 2>/dev/null || { cat "$log" >&2; exit 1; }
        sleep 0.1
    done
    read -ra found < <(sed -n 's/^[a-z]* listening on //p' "$log" | tr '\n' ' ' && echo)
    printf '%-10s %-8s %-16s %-16s %-16s %-16s http://%s\n' "node-$((n + 1))" "${pids[n]}" "${found[@]:0:5}"
done
cat <<END

The data and logs are in $dir. Ctrl-C stops all nodes. Try:

  $tanda cluster status
  $tanda queue create orders --url http://127.0.0.1:15682
END
wait
