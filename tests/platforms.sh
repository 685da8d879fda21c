#!/usr/bin/env bash
# Checks the broker for the platforms that CI lacks, on Linux for x86-64.
set -euo pipefail
cd "$(dirname "$0")/.."

cargo=${CARGO:-cargo}
mac=aarch64-apple-darwin
arm=aarch64-unknown-linux-gnu
for tool in rustup aarch64-linux-gnu-g++ qemu-aarch64; do
    command -v "$tool" >/dev/null && continue
    echo "error: $tool is missing; install rustup, and Debian's g++-aarch64-linux-gnu and qemu-user" >&2
    exit 1
done
rustup target add $mac $arm

# Apple's SDK is not available here. A check links nothing, so it skips the builds of C and C++ code.
mapfile -t skipped < <("$cargo" metadata --locked --format-version 1 |
    grep -oE '"links":"(lua|mimalloc|ring)[^"]*"' | sed -E "s/.*:\"(.*)\"/--config=target.$mac.\1.rustc-link-lib=[]/")
"$cargo" check --locked --target $mac "${skipped[@]}"

CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc "$cargo" build --locked --profile quick --target $arm
binary=$(realpath "${CARGO_TARGET_DIR:-target}/$arm/quick/tanda")

work=$(mktemp -d)
broker=
trap '[ -z "$broker" ] || kill -9 "$broker"; rm -rf "$work"' EXIT
export QEMU_LD_PREFIX=/usr/aarch64-linux-gnu

start() {
    : >"$work/out"
    qemu-aarch64 "$binary" serve --data-dir "$work/data" --{fila,amqp,firemq,amaquet,http}=127.0.0.1:0 >"$work/out" &
    broker=$!
    until grep -q '^ready in' "$work/out"; do
        kill -0 "$broker"
        sleep 0.2
    done
    url=http://$(sed -n 's/^http listening on //p' "$work/out")
}

tanda() {
    qemu-aarch64 "$binary" --url "$url" "$@"
}

# The README's quick start, with a crash before the jobs are consumed.
start
tanda queue create invoices
seq -f 'big %g' 1000 | tanda send invoices --tenant big --quiet
seq -f 'small %g' 2 | tanda send invoices --tenant small --quiet
kill -9 "$broker"
wait "$broker" || true
start
diff <(tanda consume invoices --ack --raw --count 4) <(printf '%s\n' 'big 1' 'small 1' 'big 2' 'small 2')
diff <(tanda consume invoices --ack --raw --count 998) <(seq -f 'big %g' 3 1000)
echo "ok: $mac passes the type check, and $arm keeps its jobs through kill -9"
