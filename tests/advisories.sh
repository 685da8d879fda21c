#!/usr/bin/env bash
# Looks up the dependencies of the broker, the web UI and the SDKs in their advisory databases.
# A database that cannot be reached is a failure too, because nothing has been checked.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
status=0

# Runs a tool, whose output matches `unreachable` if it has no database.
check() {
    local name=$1 unreachable=$2 output
    shift 2
    if output=$("$@" 2>&1); then
        echo "$name: no advisories"
        return
    fi
    status=1
    if grep -qE "$unreachable" <<<"$output"; then
        echo "$name: NOT CHECKED, because the advisory database cannot be reached"
    else
        printf '%s\n%s: FAILED, as shown above\n' "$output" "$name"
    fi
}

check Rust 'failed to fetch advisory database' "${CARGO:-cargo}" deny --locked check advisories
for folder in sdk/typescript ui; do
    check "$folder" 'audit endpoint returned an error' npm audit --prefix "$folder"
done
check sdk/go 'fetching vulnerabilities' go -C sdk/go run golang.org/x/vuln/cmd/govulncheck@latest ./...
check sdk/python 'ConnectionError|Could not connect' \
    target/advisories/bin/pip-audit --strict -s osv --no-deps --disable-pip -r sdk/python/requirements.txt
exit $status
