#!/bin/sh
# Compiles most tests without optimization, which would take longer than it saves: unit tests are a
# second copy of their whole crate, and integration tests spend their time in the libraries.
# Cargo's profiles cannot tell tests from their library.
case " $* " in
# The property tests of these crates run for minutes without optimization.
*" crates/base/"* | *" crates/kv/"*) exec "$@" ;;
*"/src/lib.rs "*" --test "*) exec "$@" -C opt-level=0 ;;
# The log is generic over its disk, so its tests contain the code that they run.
*" crates/wal/"*) exec "$@" ;;
*" --crate-name integration "*) exec "$@" -C opt-level=0 ;;
*) exec "$@" ;;
esac
