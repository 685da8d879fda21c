#!/usr/bin/env bash
# Provides the programs that the tests drive, in target/clients/bin or on the PATH. A program that
# is already installed is used. The others come from Debian's packages; those with a server are
# unpacked, not installed, so no service starts. With micromamba, some come from conda-forge.
#
# The script provides as many as it can. `--missing` installs nothing, and lists what the tests lack.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
bin=$PWD/target/clients/bin
PATH=$PATH:$bin

as_root() {
    if [ "$(id -u)" -eq 0 ]; then "$@"; else sudo -n "$@"; fi
}

can_use_apt() {
    command -v apt-get >/dev/null && as_root true 2>/dev/null
}

# Runs apt-get, and once more with fresh package lists if that fails.
retry() {
    command -v apt-get >/dev/null && { "$@" 2>/dev/null || { can_use_apt && as_root apt-get update -q && "$@"; }; }
}

install_packages() {
    can_use_apt && retry as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends "$@"
}

# Downloads and extracts a package once, and prints its folder.
extract() {
    local folder=$work/$1
    if [ ! -d "$folder/files" ]; then
        mkdir -p "$folder" && (cd "$folder" && retry apt-get download -q "$1" >&2) &&
            dpkg-deb --extract "$folder"/*.deb "$folder/files" || return
    fi
    echo "$folder/files"
}

unpack() {
    local program=$1 package=$2 directory=${3:-usr/bin} found
    [ ! -e "$bin/$program" ] || return 0
    rm -f "$bin/$program"
    if found=$(command -v "$program"); then
        ln -s "$found" "$bin/$program"
    else
        found=$(extract "$package") && cp -L "$found/$directory/$program" "$bin/$program"
    fi
}

download_postgresql() {
    local package
    package=$(LC_ALL=C apt-cache depends postgresql | awk '/Depends: postgresql-[0-9]/ { print $2 }')
    [ -n "$package" ] && apt-get download -q "$package"
}

# PostgreSQL finds its other files relative to its programs, so it needs the whole package.
unpack_postgresql() {
    local files=$bin/../postgresql
    # Root runs the server as another user, who may be unable to enter the checkout.
    if [ "$(id -u)" -eq 0 ]; then files=/opt/tanda-test-postgresql; fi
    (cd "$work" && retry download_postgresql) || return
    (umask 022 && dpkg-deb --extract "$work"/*.deb "$files") || return
    ln -sf "$files"/usr/lib/postgresql/*/bin/{initdb,postgres} "$bin"
    # Only the JIT compiler needs LLVM.
    # shellcheck disable=SC2046
    { has_postgres && [ -d /usr/share/zoneinfo ]; } || install_packages tzdata \
        $(dpkg-deb --field "$work"/*.deb Depends | grep -oE '\blib[a-z0-9.+-]+' | grep -v llvm)
}

# Debian lacks these, or has them only in old versions.
from_conda() {
    local program=$1 package=$2 prefix=$bin/../conda/$1
    command -v "$program" >/dev/null || ! command -v micromamba >/dev/null ||
        { micromamba create -q -y -p "$prefix" -c conda-forge "$package" && ln -sf "$prefix/bin/$program" "$bin"; }
}

has_postgres() {
    { initdb -V && postgres -V; } >/dev/null 2>&1 || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null
}

has_dpkg() {
    command -v dpkg-shlibdeps && grep -q DPKG_ROOT /usr/bin/deb-systemd-helper
}

has_nginx() {
    local options
    options=$("$bin/nginx" -V 2>&1) &&
        [[ $options != *--with-stream=dynamic* || -e $bin/ngx_stream_module.so ]]
}

has_files() {
    local file
    for file; do [ -e "$file" ] || return; done
}

# Prints a tool's name and description if a command fails.
check() {
    local tool=$1 description=$2
    shift 2
    "$@" >/dev/null 2>&1 || echo "$tool: $description"
}

has_chromium() {
    command -v "${CHROMIUM:-chromium-headless-shell}" >/dev/null || command -v "${CHROMIUM:-chromium}" >/dev/null
}

list_missing() {
    check python 'Python 3.15 or later, with venv and access to packages' has_files \
        target/{clients,sdk/python,sdk/conformance/venv}/installed
    check node 'Node.js 26 or later, with npm and access to packages' has_files \
        {ui,target/clients}/node_modules/installed sdk/typescript/node_modules/.package-lock.json
    check go 'Go 1.27 or later, with access to modules' go -C sdk/go/tools mod download
    check chromium 'chromium on the PATH, or its path in CHROMIUM' has_chromium
    check postgres "PostgreSQL's initdb on the PATH" has_postgres
    check faketime 'libfaketimeMT.so.1 in target/clients/bin' has_files "$bin/libfaketimeMT.so.1"
    check rabbitmqadmin 'rabbitmqadmin 1 on the PATH' grep -q '^#!.*python' "$bin/rabbitmqadmin"
    check prometheus 'prometheus on the PATH' "$bin/prometheus" --version
    check promtool 'promtool on the PATH' "$bin/promtool" --version
    check haproxy 'haproxy on the PATH' "$bin/haproxy" -v
    check nginx 'nginx with its stream module on the PATH' has_nginx
    check curl 'curl on the PATH' command -v curl
    check helm 'helm or micromamba on the PATH' command -v helm
    check compose 'docker-compose or micromamba on the PATH' command -v docker-compose
    check systemd 'systemd-analyze on the PATH' command -v systemd-analyze
    check root 'root on Linux, for namespaces and mounts' unshare --mount --net true
    check dpkg 'Debian 12 or later, with dpkg-dev' has_dpkg
}

provide() {
    local packages=''
    command -v curl >/dev/null || packages+=' curl'
    has_chromium || packages+=' chromium-headless-shell fonts-liberation'
    command -v dpkg-shlibdeps >/dev/null || packages+=' dpkg-dev'
    command -v mkfs.btrfs >/dev/null || packages+=' btrfs-progs'
    command -v systemd-analyze >/dev/null || packages+=' systemd'
    # shellcheck disable=SC2086
    [ -z "$packages" ] || install_packages $packages
    unpack prometheus prometheus
    unpack promtool prometheus
    unpack rabbitmqadmin rabbitmq-server
    if unpack haproxy haproxy usr/sbin && ! "$bin/haproxy" -v >/dev/null 2>&1; then
        # shellcheck disable=SC2046
        install_packages $(LC_ALL=C apt-cache depends haproxy | awk '/ Depends: lib/ { print $2 }')
    fi
    unpack nginx nginx usr/sbin && ! has_nginx && unpack ngx_stream_module.so libnginx-mod-stream usr/lib/nginx/modules
    unpack libfaketimeMT.so.1 libfaketime "usr/lib/$(cc -print-multiarch)/faketime"
    has_postgres || unpack_postgresql
    from_conda helm kubernetes-helm
    from_conda docker-compose docker-compose
    return 0
}

if [ "${1:-}" = --missing ]; then
    list_missing
else
    mkdir -p "$bin"
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    provide
fi
