#!/bin/sh
# Compiles the crates of the tests, with the settings that a profile cannot express.
#
# Most tests are compiled without optimization, which would take longer than it saves: unit tests are
# a second copy of their whole crate, and integration tests spend their time in the libraries.
# Level 1 keeps only LLVM's inlining and the passes that clean up after it, which give most of the
# speed. With TANDA_CLIPPY=1, clippy is the compiler.

# For a crate of the workspace, Cargo passes this script to itself, as its second wrapper.
[ "$1" != "$0" ] || shift

cleanup='function(sroa,early-cse,instcombine<no-verify-fixpoint>,simplifycfg,memcpyopt)'
# These turn `Vec::resize` into memset, and delete the empty loop that remains.
loops='function(loop(loop-rotate,loop-idiom,indvars,loop-deletion))'
passes="function(sroa,simplifycfg),cgscc(inline,$cleanup),globaldce,$loops"
reduced="-C no-prepopulate-passes -C passes=$passes -C llvm-args=-fast-isel"

# The compiler's allocator, jemalloc, is faster with huge pages.
[ ! -d /sys/kernel/mm/transparent_hugepage ] || export MALLOC_CONF=thp:always,metadata_thp:always

level=1
case " $* " in
# The property tests of the first two run for minutes without optimization. The log is generic over
# its disk, so its tests contain the code that they run.
*" crates/base/"* | *" crates/kv/"* | *" crates/wal/tests/"*) ;;
*"/src/lib.rs "*" --test "* | *" --crate-name integration "*) level=0 ;;
esac
# shellcheck disable=SC2086
case "$level $* " in
0*) set -- "$@" -C opt-level=0 ;;
# These are small, and most tests spend time in them.
*" crates/base/"* | *" crates/wal/"*) ;;
*" crates/"*" opt-level=1 "* | *" tools/"*" opt-level=1 "*) set -- "$@" $reduced ;;
*" opt-level=1 "*)
    # These dependencies are large, and the tests spend little time in them. Level 2 adds no pass
    # here, but keeps other crates from calling their slow copies of generic functions.
    case ${CARGO_PKG_NAME:-} in
    aho-corasick | axum | const-oid | encoding_rs | fancy-regex | jiff* | mlua | protobuf | regex* | rustix | \
        rustls* | rustyline | schemars | time | toml* | x509-cert | zerocopy)
        set -- "$@" -C opt-level=2 $reduced -C "llvm-args=-inline-threshold=30 -inlinehint-threshold=60"
        ;;
    esac
    ;;
esac

# Tanda's own assertions stay. The standard library's checks of its unsafe code only cost time.
case " $* " in
*" crates/"* | *" tools/"*)
    set -- "$@" -C debug-assertions=off -C overflow-checks=on --cfg debug_assertions -A explicit_builtin_cfgs_in_flags
    ;;
esac

# The tests start the binary thousands of times, and relocations are a sixth of each start.
case "$(uname) $* " in
Linux*" --crate-name tanda "*) set -- "$@" -C relocation-model=static ;;
esac

case "${TANDA_CLIPPY:-0} $* " in
1*" tools/bench/"*)
    # No test runs the load generator, so it needs no machine code.
    for argument; do
        shift
        [ "$argument" != --emit=dep-info,link ] || argument=--emit=dep-info,metadata
        set -- "$@" "$argument"
    done
    ;;
1*" crates/"* | 1*" tools/"*) ;;
*) exec "$@" ;;
esac
exec clippy-driver "$@"
