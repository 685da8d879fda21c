#!/usr/bin/env bash
# Builds an archive, a Debian package and their checksums from a binary that runs on this machine.
set -euo pipefail
umask 022

if [ $# -ne 2 ]; then
    echo "usage: $0 BINARY OUTPUT_DIRECTORY" >&2
    exit 2
fi
binary=$(realpath "$1")
mkdir -p "$2"
output=$(realpath "$2")
cd "$(dirname "${BASH_SOURCE[0]}")"

version=$("$binary" --version | cut -d ' ' -f 2)
maintainer="${DEBFULLNAME:-The Tanda authors} <${DEBEMAIL:-tanda@example.invalid}>"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
artifacts=()
./licenses.sh | gzip -9n >"$work/THIRD-PARTY-LICENSES.gz"

# Writes standard input to a file, and creates its directory.
write() {
    mkdir -p "$(dirname "$1")"
    cat >"$1"
}

# Installs the files that both formats have below a prefix such as /usr.
install_shared() {
    local prefix=$1
    install -D --strip "$binary" "$prefix/bin/tanda"
    "$binary" man-pages "$prefix/share/man/man1"
    gzip -9n "$prefix"/share/man/man1/*.1
    "$binary" completions bash | write "$prefix/share/bash-completion/completions/tanda"
    "$binary" completions fish | write "$prefix/share/fish/vendor_completions.d/tanda.fish"
    write "$prefix/lib/sysusers.d/tanda.conf" <tanda.sysusers
    mkdir -p "$prefix/share/doc/tanda"
    cp -r --no-preserve=mode ../{README,ARCHITECTURE,CHANGELOG}.md ../docs "$prefix/share/doc/tanda"
    cp "$work/THIRD-PARTY-LICENSES.gz" "$prefix/share/doc/tanda"
    install -D -m 644 -t "$prefix/share/doc/tanda/packaging/monitoring" monitoring/{alerts.yml,dashboard.json}
    install -m 644 haproxy.cfg "$prefix/share/doc/tanda/packaging"
}

install_configuration() {
    install -D -m 644 tanda.toml "$1/tanda.toml"
    install -D -m 600 tanda.env "$1/tanda.env"
}

build_archive() {
    local name prefix
    name=tanda-$version-$(uname -m)-linux
    prefix=$work/$name
    install_shared "$prefix"
    install_configuration "$prefix/share/tanda"
    install -m 644 ../LICENSE-{APACHE,MIT} "$prefix/share/doc/tanda"
    "$binary" completions zsh | write "$prefix/share/zsh/site-functions/_tanda"
    sed 's|/usr/bin/tanda|/usr/local/bin/tanda|' tanda.service |
        write "$prefix/lib/systemd/system/tanda.service"
    tar -czf "$output/$name.tar.gz" --sort=name --owner=0 --group=0 -C "$work" "$name"
    artifacts+=("$name.tar.gz")
}

# Prints the packages of the shared libraries that a binary needs, with their minimum versions.
library_dependencies() {
    # dpkg-shlibdeps runs only in a source package.
    write "$work/debian/control" <<<"Source: tanda"
    (cd "$work" && dpkg-shlibdeps -O "$1") | sed -n 's/^shlibs:Depends=//p'
}

install_debian_docs() {
    {
        cat ../LICENSE-MIT
        printf '\nAlternatively, you may use Tanda under the Apache License, Version 2.0:\n'
        printf 'see /usr/share/common-licenses/Apache-2.0.\n'
        printf '\nTHIRD-PARTY-LICENSES.gz has the licences of the libraries in the binary.\n'
    } >"$1/copyright"
    printf 'tanda (%s) unstable; urgency=medium\n\n  * See CHANGELOG.md.\n\n -- %s  %s\n' \
        "$version" "$maintainer" "$(date -R)" | gzip -9n >"$1/changelog.gz"
}

build_debian_package() {
    local root=$work/debian/tanda architecture libraries name
    architecture=$(dpkg --print-architecture)
    name=tanda_${version}_$architecture.deb
    install_shared "$root/usr"
    install_configuration "$root/etc/tanda"
    install_debian_docs "$root/usr/share/doc/tanda"
    "$binary" completions zsh | write "$root/usr/share/zsh/vendor-completions/_tanda"
    write "$root/usr/lib/systemd/system/tanda.service" <tanda.service
    write "$root/usr/share/lintian/overrides/tanda" <debian/lintian-overrides

    install -D -t "$root/DEBIAN" debian/{postinst,prerm,postrm}
    install -m 644 debian/conffiles "$root/DEBIAN"
    (cd "$root" && find usr -type f -print0 | sort -z | xargs -0 md5sum >DEBIAN/md5sums)
    libraries=$(library_dependencies "$root/usr/bin/tanda")
    sed -e "s#@VERSION@#$version#" -e "s#@ARCHITECTURE@#$architecture#" \
        -e "s#@MAINTAINER@#$maintainer#" -e "s#@LIBRARIES@#$libraries#" \
        -e "s#@SIZE@#$(du -sk "$root" | cut -f 1)#" debian/control >"$root/DEBIAN/control"
    dpkg-deb --root-owner-group --build "$root" "$output/$name" >/dev/null
    artifacts+=("$name")
}

build_archive
if command -v dpkg-shlibdeps >/dev/null; then
    build_debian_package
else
    echo "skipping the Debian package: dpkg-shlibdeps is missing; install dpkg-dev" >&2
fi
cd "$output"
sha256sum "${artifacts[@]}" | tee SHA256SUMS
