#!/usr/bin/env bash
# Installs the module in both ways that the README describes, and runs the README's first example
# against the broker in TANDA_URL.
set -euo pipefail
: "${TANDA_URL:?}"
sdk=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
work=$(mktemp -d)
worker=
trap '[ -z "$worker" ] || kill "$worker"; chmod -R u+w "$work"; rm -rf "$work"' EXIT

# A repository with the same layout, which includes uncommitted changes.
mkdir -p "$work/repo/sdk"
cp -R "$sdk" "$work/repo/sdk/go"
git -C "$work/repo" init --quiet
git -C "$work/repo" add .
git -C "$work/repo" -c user.name=check -c user.email=check@tanda.invalid commit --quiet --message check
commit=$(git -C "$work/repo" rev-parse HEAD)
export GOPRIVATE=tanda.invalid GIT_ALLOW_PROTOCOL=file:https GIT_CONFIG_COUNT=1
export GIT_CONFIG_KEY_0="url.file://$work/repo.insteadOf" GIT_CONFIG_VALUE_0=https://tanda.invalid/repo

# A separate module cache keeps this commit out of the user's, which serves the dependencies.
go -C "$sdk" mod download
GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)"
export GOPROXY GOMODCACHE="$work/modules"

git clone --quiet --depth 1 "file://$work/repo" "$work/tanda"
for source in ../tanda/sdk/go "tanda.invalid/repo.git/sdk/go@$commit"; do
    cd "$(mktemp -d "$work/app.XXXX")"
    awk '/^```go$/ { inside = 1; next } inside && /^```$/ { exit } inside' "$sdk/README.md" >main.go
    go mod init example.com/app 2>/dev/null
    go mod edit -replace "tanda.invalid/tanda=$source"
    go mod tidy
    go build -ldflags='-s -w' -o bin/ .
    module=$(go list -m -f '{{.Dir}}' tanda.invalid/tanda)
    ls "$module"/LICENSE-{APACHE,MIT} >/dev/null
    if grep opentelemetry go.*; then
        echo "a program without tracing depends on OpenTelemetry"
        exit 1
    fi
    bin/app 2>log &
    worker=$!
    for _ in $(seq 100); do grep -qF ada@example.com log || sleep 0.1; done
    grep -F ada@example.com log || { cat log; exit 1; }
    kill -TERM "$worker"
    wait "$worker"
    worker=
    echo "installed from $source"
done
