#!/bin/sh
# Compiles unit tests without optimization. They are a second copy of their whole crate, which takes
# longer to optimize than they run. Cargo's profiles cannot tell them from the library.
case " $* " in
# The property tests of these crates run for minutes without optimization.
*" crates/base/"* | *" crates/kv/"*) exec "$@" ;;
*"/src/lib.rs "*" --test "*) exec "$@" -C opt-level=0 ;;
# These integration tests also take longer to optimize than they run.
*" crates/wire/tests/"* | *" crates/routing/tests/"* | *" crates/script/tests/"*)
    exec "$@" -C opt-level=0
    ;;
*) exec "$@" ;;
esac
