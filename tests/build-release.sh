#!/bin/sh
# Builds the broker of an earlier commit, by default without optimization, and keeps only the binary.
# Usage: tests/build-release.sh COMMIT BINARY [PROFILE]
set -eu
commit=$1 binary=$2 profile=${3:-}

if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "error: this copy of the repository lacks commit $commit; run 'git fetch --unshallow'" >&2
    exit 1
fi
source=$binary.source
mkdir -p "$source"
git archive "$commit" | tar -x -C "$source"
CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false ${CARGO:-cargo} build --locked --bin tanda --profile "${profile:-dev}" \
    --manifest-path "$source/Cargo.toml" --target-dir "$source/target"
mv "$source/target/${profile:-debug}/tanda" "$binary"
rm -r "$source"
