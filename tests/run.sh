#!/usr/bin/env bash
# Runs all tests, for `make test`. A suite whose tools cannot be installed is skipped, which is a
# failure only with CI=true.
#
# The suites that drive the broker mostly wait, so they start as soon as it is built. The other
# crates are compiled and tested meanwhile, with the lowest priority.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
exec </dev/null

cargo=${CARGO:-cargo}
make=(make --no-print-directory)
bin=$PWD/target/clients/bin
logs=$PWD/target/test-logs
python_suites=(amaquet queues tokens migration manual)
cores=$(getconf _NPROCESSORS_ONLN)
export PATH=$PATH:$bin PYTEST_ADDOPTS="--durations=10 ${PYTEST_ADDOPTS:-}"

# Runs a command with its own log, which is printed only after a failure. Steps share the cores, so
# only the CPU time says what one costs.
step() {
    local name=$1 result=ok TIMEFORMAT='%0R %0U %0S' times real user system
    shift
    times=$({ time "$@" >"$logs/$name.log" 2>&1; } 2>&1) || result=FAILED
    read -r real user system <<<"${times##*$'\n'}"
    [ $result = ok ] || cat "$logs/$name.log"
    printf '%-6s %5d s  %-24s %5d s of CPU\n' $result "$real" "$name" $((user + system)) | tee -a "$logs/results"
    [ $result = ok ]
}

install_tools() {
    "${make[@]}" --keep-going -j3 clients setup-sdks >"$logs/installation.log" 2>&1
    tests/install-tools.sh --missing >"$logs/missing"
}

has() {
    ! grep -q "^$1:" "$logs/missing"
}

# Succeeds if a suite has all its tools, and records the missing ones otherwise.
can_run() {
    local suite=$1 tool lacks=
    shift
    for tool; do has "$tool" || lacks+="${lacks:+; }$(sed -n "s/^$tool: //p" "$logs/missing")"; done
    [ -z "$lacks" ] || printf '  %-45s needs %s\n' "$suite" "$lacks" >>"$logs/skipped"
    [ -z "$lacks" ]
}

# Skips the Rust tests whose names contain one of the texts, unless they have their tools.
rust_needs() {
    local tools=$1 name
    shift
    # shellcheck disable=SC2086
    for name; do can_run "Rust tests $name*" $tools || filters+=" --skip $name"; done
}

# The same for tests of a Python suite, which are named by the start of their IDs.
pytest_needs() {
    local tools=$1 suite=$2 name
    shift 2
    # shellcheck disable=SC2086
    for name; do can_run "tests/$suite/$name*" $tools || deselected+=" --deselect $name"; done
}

# Lists what each suite needs, and sets the filters of the tests.
select_tests() {
    filters='' deselected='' sdks='' drivers='--sdk rust'
    rust_needs python python_with_openssl
    # The other names are those of the CLI's tests, and would match more in other crates.
    crate_filters=$filters
    rust_needs python clients:: management::
    rust_needs node clients::amqplib:: clients::page:: web_ui::the_typescript_types
    rust_needs 'node chromium' web_ui::the_main_flows
    rust_needs rabbitmqadmin management::rabbitmqadmin
    rust_needs promtool prometheus::a_scrape prometheus::the_
    rust_needs 'python curl rabbitmqadmin' pages::every_console_block
    if can_run 'sdk/go' go; then sdks+=' go' drivers+=' --sdk go'; fi
    if can_run 'sdk/typescript' node; then
        sdks+=' typescript' drivers+=' --sdk typescript --sdk typescript-platform'
        can_run 'sdk/typescript in a browser' chromium && drivers+=' --sdk typescript-chromium'
    fi
    can_run 'examples/webhooks, sdk/python/recipes' python postgres
    can_run 'sdk/python, sdk/conformance, tests/*' python || return 0
    sdks+=' python' drivers+=' --sdk python --sdk python-asyncio'
    can_run 'tests/failover' haproxy
    pytest_needs faketime amaquet test_clock.py
    pytest_needs faketime queues test_batches.py::test_an_idle_batch_is_listed
    pytest_needs haproxy queues test_proxy_protocol.py::test_the_{connection_list,audit_log}
    pytest_needs node tokens test_provider.py
    pytest_needs node manual test_guides.py::test_the_typescript_program
    pytest_needs go manual test_guides.py::test_the_go_program
    pytest_needs 'node go' manual test_tutorial.py
    pytest_needs curl manual test_{access,integrations}.py test_development.py::test_the_example_page
    pytest_needs prometheus manual test_integrations.py::test_prometheus
    pytest_needs nginx manual test_integrations.py::test_nginx
    pytest_needs 'nginx haproxy' manual test_integrations.py::test_a_load_balancer
    pytest_needs helm manual test_chart.py test_containers.py::test_the_chart
    pytest_needs compose manual test_containers.py::test_compose
    pytest_needs root manual test_image.py test_file_systems.py test_integrations.py::test_a_load_balancer_follows
    pytest_needs systemd manual test_install.py::test_{the_archive,systemd}
    pytest_needs 'systemd dpkg' manual test_install.py::test_the_package
}

# Runs Cargo, and writes a line for each test program to a file: its step, folder and path, with
# tabs between them. A step is named after the crate's folder and the target.
build() {
    local list=$1 manifest='"manifest_path":"(.*/([^/]+))/Cargo.toml","target":\{[^{]*"name":"([^"]+)"'
    shift
    "$cargo" "$@" --all-features --color never --message-format json-render-diagnostics |
        sed -nE "s|.*$manifest"'.*"test":true\},"features".*"executable":"([^"]+)".*|\2-\3'$'\t\\1\t\\4|p' |
        sed -E $'s/^([^\t]*)-tanda_[^\t]*/\\1-unit/' >"$list" && grep -q ^cli-processes "$list"
}

# Only the test program gets RUSTC_BOOTSTRAP, which lets it print the time of each test.
run_program() {
    local options=$1 name=$2 folder=$3 program=$4
    cd "$folder" || return
    # shellcheck disable=SC2086
    step "$name" env RUSTC_BOOTSTRAP=1 "$program" -Z unstable-options --report-time $options || true
}

# Prints the entries of a list of programs whose steps match a pattern, or with -v the others.
programs() {
    local list=$1 pattern=$2
    shift 2
    grep -E "$@" "^($pattern)"$'\t' "$logs/$list" | tr '\t\n' '\0\0'
}

# Runs the programs of the standard input with some options.
run_programs() {
    xargs -0 -n 3 -P "$cores" bash -c 'run_program "$@"' - "$1" || step xargs false
}

test_crates() {
    # These take the longest, and would leave cores idle if they ran last.
    local slow='[a-z]+-(sim|replay|cluster)|engine-integration'
    step build-tests build "$logs/all" test --no-run --workspace --exclude tanda-bench || return
    # Simulated disks allocate and free large buffers, which glibc would return to the kernel each time.
    export MALLOC_MMAP_THRESHOLD_=$((32 << 20)) MALLOC_TRIM_THRESHOLD_=$((1 << 30))
    { programs all "$slow"; programs all "$slow|cli-processes" -v; } | run_programs "$crate_filters" &
    # `--doc` would also run rustdoc on the crates that have no examples.
    # shellcheck disable=SC2046
    step doctests "$cargo" test -p tanda-test-features --all-features --doc \
        $(grep -L '^doctest = false' crates/*/Cargo.toml | sed -E 's|crates/(.*)/.*|-p tanda-\1|')
    [ -z "${TANDA_CLIPPY:-}" ] || step clippy find_warnings
    wait
}

# A warning must not stop the build, or it would hide all results. Cargo repeats those of earlier builds.
find_warnings() {
    "$cargo" build --color never --profile test -p tanda-bench -p tanda-test-features --all-features --all-targets \
        2>"$logs/build-bench.log" || { cat "$logs/build-bench.log" && return 1; }
    ! grep -h -A 15 '^warning' "$logs"/build-{tests,bench}.log
}

test_processes() {
    programs broker cli-processes | run_programs "$filters --test-threads $((cores + 2))"
}

test_python() {
    has python || return 0
    local suite
    # shellcheck disable=SC2086
    for suite; do step "$suite" env PYTHONDONTWRITEBYTECODE=1 "$bin/pytest" "tests/$suite" $deselected; done
}

test_sdks() {
    local sdk
    for sdk in $sdks; do step "sdk-$sdk" "${make[@]}" -C "sdk/$sdk" driver test; done
}

# The rate is low, because the step shares the cores. A killed worker would add a lease of 30 s.
test_failover() {
    export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=sdk/conformance:sdk/python/src
    # shellcheck disable=SC2086
    "$bin/pytest" tests/failover && "$bin/python" tests/failover/main.py --seed 1 --faults 8 --rate 60 \
        --sdks rust $sdks python-asyncio --kinds {restart,kill,freeze}-node freeze-worker --logs "$logs/failover"
}

test_applications() {
    has python || return 0
    step campaign env PYTHONDONTWRITEBYTECODE=1 "$bin/pytest" tools/sim/campaign
    step conformance "${make[@]}" -C sdk/conformance test ARGS="$drivers"
    ! has haproxy || step failover test_failover
    ! has postgres || step example "${make[@]}" test-example
    ! has postgres || step recipes "${make[@]}" -C sdk/python recipes
}

# With job control, a plain `wait` also returns when the job is suspended.
finish() {
    while kill -0 "$1" 2>/dev/null; do wait "$1" || sleep 0.1; done
}

# Prints the steps that must have a result, given the tools of this machine.
expected_steps() {
    local sdk
    echo tools lapin build-broker build-tests doctests ${TANDA_CLIPPY:+clippy}
    for sdk in $sdks; do echo "sdk-$sdk"; done
    cut -f 1 "$logs"/{all,broker} 2>/dev/null
    has python || return 0
    echo "${python_suites[@]}" campaign conformance
    ! has haproxy || echo failover
    ! has postgres || echo example recipes
}

interrupt() {
    local group
    for group in $(jobs -p); do kill -- "-$group" 2>/dev/null; done
    exit 130
}

report() {
    echo "slowest tests:"
    cat "$logs"/*.log | sed -nE -e 's/^test (.*) \.\.\. .*<([0-9.]+)s>$/\2 \1/p' \
        -e 's/^([0-9.]+)s (call|setup|teardown) +(.*)/\1 \3/p' |
        sort -rn | awk 'NR <= 10 { printf "%12d s  %s\n", $1, $2 }'
    echo "$(grep -c ^ok "$logs/results") steps passed in $SECONDS s; their logs are in target/test-logs"
    local status=0 absent
    absent=$(expected_steps | tr ' ' '\n' | sort -u | grep -vxFf <(awk '{ print $4 }' "$logs/results"))
    if [ -n "$absent" ]; then
        echo "error: these steps have neither run nor been skipped: ${absent//$'\n'/ }" >&2
        status=1
    fi
    if grep ^FAILED "$logs/results"; then
        status=1
        awk -v logs="$logs" '/^FAILED/ { print logs "/" $4 ".log" }' "$logs/results" | tr '\n' '\0' |
            xargs -0 grep -h -E -A2 '^(FAILED|ERROR|error|warning|E  |not ok|--- FAIL)|panicked at' |
            cut -c -300 | tail -n 40
    fi
    if [ -s "$logs/skipped" ]; then
        echo "skipped, because a tool is missing (see target/test-logs/installation.log):"
        cat "$logs/skipped"
        if [ "${CI:-}" = true ]; then
            echo "error: CI=true allows no skipped suite; install these tools" >&2
            status=1
        fi
    fi
    return $status
}

for tool in "$cargo" cc c++; do
    command -v "$tool" >/dev/null && continue
    echo "error: the tests need $tool; install Rust, and compilers for C and C++" >&2
    exit 1
done
rm -rf "$logs"
mkdir -p "$logs"
echo "checking and installing the tools"
step tools install_tools || exit
select_tests
[ ! -s "$logs/skipped" ] || { echo "these suites will be skipped:" && cat "$logs/skipped"; }
export logs
export -f step run_program
# Without job control, background jobs would ignore Ctrl-C, and so would the brokers that they start.
set -m
trap interrupt INT TERM HUP

echo "building the broker, which takes some minutes"
{ step lapin "${make[@]}" lapin; test_sdks; } &
sdk_tests=$!
step build-broker build "$logs/broker" build --profile test --test processes --examples \
    -p tanda-cli -p tanda-client -p tanda-test-features &
finish $!
if grep -q '^ok .* build-broker ' "$logs/results"; then
    test_crates &
    renice -n 19 -g $! >/dev/null
    finish $sdk_tests
    # More parallel suites would be slower, because a cluster uses the CPU while its test waits.
    { test_processes; test_applications; } &
    test_python "${python_suites[@]}" &
fi
for job in $(jobs -p); do finish "$job"; done
report
