#!/usr/bin/env bash
# Runs an earlier commit's Rust examples, SDK drivers and scenarios with today's libraries.
# Usage: tests/released-programs.sh COMMIT [PYTEST_ARGUMENT...], after `make test-released` has
# installed the tools.
set -euo pipefail
commit=$1
shift

if ! git cat-file -e "$commit^{commit}" 2>/dev/null; then
    echo "error: this copy of the repository lacks commit $commit; run 'git fetch --unshallow'" >&2
    exit 1
fi
root=$PWD
tree=$root/target/releases/$commit/programs
# The first example of each README is a program too.
programs=(
    crates/{client,server}/examples crates/client/README.md
    sdk/conformance sdk/{go,python}/tools/driver sdk/typescript/conformance
    sdk/{go,python,typescript}/README.md
)

# The tree has today's SDKs and the release's programs, and shares the installed tools.
rm -rf "$tree"
mkdir -p "$tree"/target/{sdk/python,debug/examples}
tar -c --exclude node_modules --exclude dist sdk | tar -x -C "$tree"
(cd "$tree" && rm -rf "${programs[@]}")
git archive "$commit" "${programs[@]}" | tar -x -C "$tree"
# This scenario lists all routes of the broker, so only today's version can pass.
cp {.,"$tree"}/sdk/conformance/scenarios/test_fila_parity.py
for tools in sdk/typescript/node_modules target/sdk/python/venv; do
    ln -s "$root/$tools" "$tree/$tools"
done
for sdk in go python typescript; do
    make --no-print-directory -C "$tree/sdk/$sdk" --assume-old=setup driver
done

# Cargo would compile every library again for a package outside the workspace, so rustc links the
# examples with the libraries of `make test`.
artifacts=$(${CARGO:-cargo} test --workspace --exclude tanda-bench --all-features --no-run \
    --message-format json-render-diagnostics)
built=$(cd "${CARGO_TARGET_DIR:-target}/debug" && pwd)
flags=(--edition 2024 --cap-lints allow -L "dependency=$built/deps")
# The crates that the examples import.
for crate in tanda_client tanda_server tanda_wire data_encoding opentelemetry serde serde_json tokio; do
    flags+=(--extern "$crate=$(grep -o "[^\"]*/lib$crate-[0-9a-f]*\.rlib" <<<"$artifacts")")
done
# `raft` links an older version too.
thiserror=$(grep 'thiserror@2' <<<"$artifacts" | grep -o '[^"]*/libthiserror-[0-9a-f]*\.rlib')
flags+=(--extern "thiserror=$thiserror")
for example in "$tree"/crates/*/examples/*; do
    name=$(basename "$example" .rs)
    [ -f "$example" ] || example=$example/main.rs
    ${RUSTC:-rustc} "${flags[@]}" "$example" -o "$tree/target/debug/examples/$name"
done
"$tree/target/debug/examples/embedded"

# The release's driver does not look for the headless shell, which `make clients` installs.
CHROMIUM=${CHROMIUM:-$(command -v chromium-headless-shell || true)}
[ -z "$CHROMIUM" ] || export CHROMIUM

# The test of the packages' licences runs no program, and needs the whole repository.
cd "$tree/sdk/conformance"
TANDA=${TANDA:-$built/tanda} CARGO_TARGET_DIR=$tree/target "$root/target/sdk/conformance/venv/bin/pytest" \
    --deselect scenarios/test_packages.py::test_package_includes_the_licences "$@"
