# The commands of the project. `make help` lists them, and CONTRIBUTING.md says when to use which.
# `verify` and what it runs never write to the source tree; `fix` may.

CARGO ?= cargo
TARGET_DIR := $(or $(CARGO_TARGET_DIR),target)
CLIENTS := target/clients
# The optimized build that benchmarks and migration tests use.
PROFILE ?= release
BUILT := $(TARGET_DIR)/$(PROFILE)

# Includes the optional features of the Rust client. `cargo doc` checks the client without them.
WORKSPACE := --workspace --all-features
# The tests of the load generator check no product; `make test CRATE=bench` runs them.
TESTED := $(WORKSPACE) --exclude tanda-bench
# Selects one crate, whose dependencies get the same features as with WORKSPACE.
only = -p tanda-$(1:tanda-%=%) -p tanda-test-features --all-features
WRAPPER := $(CURDIR)/tests/rustc-wrapper.sh
# A developer's own wrapper, such as sccache, takes precedence for the dependencies.
WRAPPED = RUSTC_WORKSPACE_WRAPPER="$(WRAPPER)" RUSTC_WRAPPER="$(or $(RUSTC_WRAPPER),$(WRAPPER))"
# Every test command starts with this, so that all share one incremental build.
TEST_CARGO = $(WRAPPED) $(CARGO)
# The build of whole test runs. With one unit for each crate, it is faster from scratch, and so are its tests.
WHOLE_BUILD = $(WRAPPED) CARGO="$(CARGO)" CARGO_INCREMENTAL=0 CARGO_PROFILE_TEST_CODEGEN_UNITS=1

# Property tests use a fixed seed, so that an unrelated change cannot fail them.
export PROPTEST_RNG_SEED ?= 1

.PHONY: run broker cluster example help
.PHONY: test check test-broker test-build test-example conformance sim fuzz
.PHONY: clients programs lapin setup-sdks setup-example setup-linters sdks ui docs docs-serve test-site rust-reference
.PHONY: lint lint-broker lint-clippy lint-docs lint-sdks lint-peers lint-site lint-containers lint-dependencies verify fix

##@ Running

run: ## start the broker on its default ports, data in ./tanda-data
	$(CARGO) run --profile quick -- serve

broker: ## rebuild target/debug/tanda after an edit, with the incremental build of the tests
	$(TEST_CARGO) build --profile test $(call only,cli) --bin tanda

cluster: ## start three nodes on this machine, data in ./tanda-cluster; Ctrl-C stops them
	$(CARGO) build --profile quick
	packaging/local-cluster.sh $(TARGET_DIR)/quick/tanda tanda-cluster

EXAMPLE := $(MAKE) --no-print-directory -C examples/webhooks
# Runs the example with the broker of a profile. `make clients` provides PostgreSQL if the machine has none.
example_with = PATH="$$PATH:$(CURDIR)/$(CLIENTS)/bin" $(EXAMPLE) \
	TANDA="$(abspath $(or $(TANDA),$(TARGET_DIR)/$(1)/tanda))"

example: ## start the example application with its own PostgreSQL and broker; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile quick)
	@$(call example_with,quick) run

help: ## list these commands
	@awk -F ':.* ## ' '/^##@/ { print "\n" substr($$0, 5) } /^[a-z-]+:.* ## / { printf "  %-18s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

##@ Tests

SDKS := go python typescript
# Runs a target of each of these folders of sdk/.
in_each = for sdk in $(1); do $(MAKE) --no-print-directory -C sdk/$$sdk $(2) || exit; done

# Only the command line selects tests: some systems set NAME in the environment.
CRATE :=
NAME :=

test: ## all tests, or some of the Rust tests: make test CRATE=engine NAME=debounce
ifeq ($(CRATE)$(NAME),)
	@$(WHOLE_BUILD) tests/run.sh
else
	$(TEST_CARGO) test $(if $(CRATE),$(call only,$(CRATE)),$(TESTED)) --tests -- $(NAME) $(OPTIONS)
endif

# `--lib` would also build the crates that have no unit tests.
check: lint ## lint, the unit tests and the test targets named `integration`; starts no broker process
	$(TEST_CARGO) test $(TESTED) --test integration
	$(TEST_CARGO) test $(TESTED) $(addprefix --exclude tanda-,api forward fuzz http kv model routing sim wire) --lib

# The first build of `make test`.
test-broker:
	$(WHOLE_BUILD) $(CARGO) build --profile test --test processes --examples \
		-p tanda-cli -p tanda-client -p tanda-test-features --all-features

test-build:
	$(WHOLE_BUILD) $(CARGO) test $(TESTED) --no-run

test-example: ## the example application's tests, with the build of the tests or TANDA=FILE
	$(call example_with,debug) test

conformance: test-build clients sdks ## every scenario of the SDKs on every transport, then their examples and packages
	$(MAKE) -C sdk/conformance all

SEEDS ?= $(shell now=$$(date +%s); echo $${now}000..$${now}100)

SIM := $(TARGET_DIR)/sim/tanda-sim

sim: ## every mode of the simulator on 100 fresh seeds, on SEEDS=0..10000, or on all cores for DURATION=2h
	$(CARGO) build --profile sim -p tanda-sim
ifeq ($(origin DURATION),command line)
	python3 tools/sim/campaign/campaign.py $(SIM) --duration "$(DURATION)" $(OPTIONS)
else
	for mode in '' --cluster --liveness --differential --pairs --shares --costs --ageing --restores --batches --reports; do \
		echo $(SIM) $$mode; $(SIM) $$mode --seeds $(SEEDS) || exit; done
endif

TARGET ?= session_input
SECONDS ?= 600

fuzz: ## one fuzz target for some time: make fuzz TARGET=frame_decode SECONDS=3600; needs nightly Rust and cargo-fuzz
	$(CARGO) run -q -p tanda-fuzz -- tools/fuzz/seeds
	cd tools/fuzz && mkdir -p found/$(TARGET) corpus/$(TARGET) && \
		$(CARGO) +nightly fuzz run --fuzz-dir programs -O $(TARGET) found/$(TARGET) corpus/$(TARGET) seeds/$(TARGET) -- \
		-max_total_time=$(SECONDS) -max_len=8192 -rss_limit_mb=1024 -timeout=20

##@ Tools

sdks: ## the conformance drivers, except Rust's, which Cargo builds with the tests
	$(call in_each,$(SDKS),driver)

setup-sdks:
	$(MAKE) --keep-going $(addprefix setup-,$(SDKS) conformance)

setup-linters:
	$(MAKE) -C sdk/go setup
	go -C tools/bench/jobs/go mod download

setup-example:
	$(EXAMPLE) setup

setup-%:
	$(MAKE) -C sdk/$* $(if $(filter go,$*),modules,setup)

clients: programs $(CLIENTS)/installed $(CLIENTS)/node_modules/installed ui/node_modules/installed ## the pinned clients and tools that tests use

programs:
	tests/install-tools.sh

ui/node_modules/installed: ui/package-lock.json
	$(REQUIRE_NODE)
	npm ci --silent --no-audit --no-fund --prefix ui
	touch $@

ui: ui/node_modules/installed ## rebuild the web UI's committed bundle
	npm run --silent --prefix ui build

REQUIRE_NODE := node -e 'if (parseInt(process.versions.node) < 26) throw "the tests need Node.js 26 or later"'

$(CLIENTS)/installed: tests/clients/requirements.txt
	python3 -c 'import sys; sys.exit(sys.version_info < (3, 15) and "the tests need Python 3.15 or later")'
	python3 -m venv $(CLIENTS)
	$(CLIENTS)/bin/pip install --quiet --disable-pip-version-check -r $<
	touch $@

$(CLIENTS)/node_modules/installed: tests/clients/amqplib/package-lock.json
	$(REQUIRE_NODE)
	mkdir -p $(CLIENTS)
	cp tests/clients/amqplib/package.json $< $(CLIENTS)
	npm ci --silent --no-audit --no-fund --prefix $(CLIENTS)
	touch $@

lapin:
	RUSTC_WORKSPACE_WRAPPER= CARGO_PROFILE_DEV_DEBUG=0 \
		$(CARGO) build --quiet --locked --manifest-path tests/clients/lapin/Cargo.toml --target-dir $(CLIENTS)/lapin

##@ Manual

SITE := $(MAKE) --no-print-directory -C site
# With its own target directory, the output has no other crates.
RUST_REFERENCE := $(TARGET_DIR)/reference
DOCS_PORT ?= 8000

docs: rust-reference ## build the manual and the SDKs' references into target/docs, and check their links
	$(SITE) build RUSTDOC_OUTPUT="$(abspath $(RUST_REFERENCE))/doc"

test-site: docs ui/node_modules/installed ## also check in Chromium that the site cuts off no code
	node site/src/check-layout.js target/docs

docs-serve: ## serve what `make docs` has built at http://127.0.0.1:8000, or at DOCS_PORT
	@test -d target/docs || { echo "target/docs does not exist; run make docs first" >&2; false; }
	python3 -m http.server --bind 127.0.0.1 --directory target/docs $(DOCS_PORT)

rust-reference:
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc -p tanda-client -p tanda-wire --no-deps --target-dir $(RUST_REFERENCE)

##@ Lint

BENCH_JOBS := $(MAKE) --no-print-directory -C tools/bench/jobs
TYPED_PYTHON := tools/bench/jobs tools/bench/workers tools/bench/attention tools/bench/operations tools/sim/campaign tests/soak tests/failover
PYTHON := $(addprefix tests/,amaquet management manual migration queues tokens) $(TYPED_PYTHON)
SCRIPTS := .ci/run tests/run.sh sdk/go/tools/install-check.sh tests/install-tools.sh packaging/dist.sh packaging/local-cluster.sh \
	packaging/helm/check.sh packaging/licenses.sh tools/bench/peers/install.sh $(addprefix packaging/debian/,postinst prerm postrm) \
	tests/advisories.sh tests/build-release.sh tests/platforms.sh tests/rustc-wrapper.sh crates/cli/tests/cluster/upgrade/workload.sh \
	crates/cli/tests/fixtures/cluster.sh

lint: lint-broker lint-clippy lint-docs lint-sdks lint-peers lint-site ## format, linters and documentation, warnings are errors

lint-sdks:
	$(call in_each,$(SDKS) conformance,lint)
	$(EXAMPLE) lint
	$(MAKE) -C examples/guides lint
	$(MAKE) -C examples/documents lint
	$(BENCH_JOBS) lint
	for folder in $(TYPED_PYTHON); do (cd $$folder && "$(CURDIR)/target/sdk/python/venv/bin/mypy") || exit; done

lint-peers:
	$(BENCH_JOBS) lint-types

lint-site: ui/node_modules/installed
	$(SITE) lint

# Lint links nothing, so this replaces the build script that compiles Luau.
WITHOUT_LUAU = --config 'target.$(shell rustc --print host-tuple).lua.rustc-link-lib=[]'

lint-broker: $(CLIENTS)/installed ui/node_modules/installed rust-reference
	$(CARGO) fmt --all --check
	shellcheck $(SCRIPTS)
	$(CLIENTS)/bin/ruff check --no-cache $(PYTHON)
	$(CLIENTS)/bin/ruff format --no-cache --check $(PYTHON)
	npm run --silent --prefix ui check

# CI runs clippy as the compiler of the tests instead.
lint-clippy:
	$(CARGO) clippy $(WITHOUT_LUAU) $(WORKSPACE) --all-targets -- -D warnings

# Rustdoc omits a library's private items by default. With tanda-bench, the CLI's dependencies have the
# workspace's features, and are not compiled again.
lint-docs:
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(WITHOUT_LUAU) --workspace --exclude tanda-test-features --no-deps
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc $(WITHOUT_LUAU) -p tanda-cli -p tanda-bench --no-deps --document-private-items

COMPOSE ?= docker-compose

lint-containers: ## the Helm chart and the Compose files; needs helm and Docker Compose
	packaging/helm/check.sh
	RABBITMQ_DEFAULT_PASS=x $(COMPOSE) -f compose.yaml config --quiet
	RABBITMQ_DEFAULT_PASS=x $(COMPOSE) -f packaging/compose.cluster.yaml config --quiet

lint-dependencies: ## the licences, bans and sources of deny.toml; needs cargo-deny
	$(CARGO) deny --locked --log-level error check licenses bans sources

verify: lint test ## lint and all tests

fix: $(CLIENTS)/installed ui/node_modules/installed ## format, and apply the fixes that the linters are sure of
	$(CLIENTS)/bin/ruff format --no-cache $(PYTHON)
	npm run --silent --prefix ui fix
	$(call in_each,$(SDKS) conformance,fix)
	$(EXAMPLE) fix
	$(MAKE) -C examples/guides fix
	$(MAKE) -C examples/documents fix
	$(SITE) fix
	$(BENCH_JOBS) fix
	$(CARGO) fmt --all
	$(CARGO) clippy $(WITHOUT_LUAU) $(WORKSPACE) --all-targets --fix --allow-dirty --allow-staged

include make/release.mk make/bench.mk
