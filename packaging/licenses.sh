#!/usr/bin/env bash
# Prints the licences of the libraries from which the binary is built.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

manifests=$(cargo metadata --quiet --locked --format-version 1 --filter-platform host-tuple |
    grep -o '"manifest_path":"[^"]*' | cut -d '"' -f 4)

echo "Tanda is built from the following libraries."
# Build dependencies count, because some hold C sources that end up in the binary.
cargo tree --quiet --locked --color never -p tanda-cli -e normal,build,no-proc-macro --prefix none --format '{p} {l}' |
    sed -e 's/ (\*)$//' -e '/^tanda-/d' -e '/^protobuf-build /d' | LC_ALL=C sort -u |
    while read -r name version license; do
        if ! manifest=$(grep -m 1 -F -e "/$name-${version#v}/Cargo.toml" -e "/vendor/$name/Cargo.toml" <<<"$manifests"); then
            echo "cannot find the sources of $name $version; run 'cargo fetch'" >&2
            exit 1
        fi
        printf '\n======== %s %s: %s\n' "$name" "${version#v}" "$license"
        find "$(dirname "$manifest")" -type f \( -iname '*licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) \
            ! -name '*.rs' -print0 | LC_ALL=C sort -z | xargs -0 -r awk 'FNR == 1 { print "" } { print }'
    done
printf '\n======== The web UI\n\n'
cat crates/management/assets/licenses.txt
