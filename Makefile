# The commands of the project; CONTRIBUTING.md says when to use which.
# `verify` and what it runs never write to the source tree; `fix` may.

CARGO ?= cargo
# Includes the optional features of the Rust client. `cargo doc` checks the client without them.
WORKSPACE := --workspace --all-features
# Every test command starts with this, so that all share one build.
TEST_CARGO = RUSTC_WORKSPACE_WRAPPER="$(CURDIR)/tests/rustc-wrapper.sh" $(CARGO)

# Property tests use a fixed seed, so that an unrelated change cannot fail them.
export PROPTEST_RNG_SEED ?= 1

.PHONY: run cluster dist test conformance check sim clients sdks ui bench bench-peers bench-sdks bench-workers fuzz soak test-upgrade
.PHONY: example test-example test-released test-rabbitmq bench-migrate bench-attention
.PHONY: test-build test-crates test-processes test-clients lint lint-broker lint-sdks lint-containers lint-dependencies verify fix

run: ## start the broker on its default ports, data in ./tanda-data
	$(CARGO) run --profile quick -- serve

cluster: ## start three nodes on this machine, data in ./tanda-cluster; Ctrl-C stops them
	$(CARGO) build --profile quick
	packaging/local-cluster.sh $(or $(CARGO_TARGET_DIR),target)/quick/tanda tanda-cluster

EXAMPLE := $(MAKE) --no-print-directory -C examples/webhooks
# Runs the example with the broker of a profile. `make clients` provides PostgreSQL if the machine has none.
example_with = PATH="$$PATH:$(CURDIR)/$(CLIENTS)/bin" $(EXAMPLE) \
	TANDA="$(abspath $(or $(TANDA),$(or $(CARGO_TARGET_DIR),target)/$(1)/tanda))"

example: ## start the example application with its own PostgreSQL and broker; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile quick)
	@$(call example_with,quick) run

DIST := target/dist

dist: ## an archive and a Debian package in target/dist; the package needs dpkg-dev
	$(CARGO) build --release --locked
	rm -rf $(DIST)
	packaging/dist.sh $(or $(CARGO_TARGET_DIR),target)/release/tanda $(DIST)

SDKS := go python typescript
# Runs a target of each of these folders of sdk/.
in_each = for sdk in $(1); do $(MAKE) --no-print-directory -C sdk/$$sdk $(2) || exit; done

# Prints the output of each parallel suite in one piece. The make of macOS cannot.
SYNC_OUTPUT := $(if $(filter output-sync,$(.FEATURES)),--output-sync)

# Downloads and the tests of processes mostly wait, so other work runs beside them.
test: ## all tests; needs Rust, gcc with g++, make, Python 3 with venv, Node.js with npm, and Go
	$(MAKE) --no-print-directory -j test-build clients sdks
	$(MAKE) --no-print-directory -j $(SYNC_OUTPUT) test-crates test-processes test-clients

test-build:
	$(TEST_CARGO) test $(WORKSPACE) --no-run

test-crates:
	$(TEST_CARGO) test $(WORKSPACE) --tests -- $(addprefix --skip ,$(PROCESS_TESTS))
	$(TEST_CARGO) test $(WORKSPACE) --doc

PROCESS_THREADS ?= $(shell expr $$(getconf _NPROCESSORS_ONLN) + 2)

test-processes:
	$(TEST_CARGO) test $(WORKSPACE) --tests -- --test-threads $(PROCESS_THREADS) $(PROCESS_TESTS)

test-clients:
	PYTHONDONTWRITEBYTECODE=1 $(CLIENTS)/bin/pytest tests/amaquet
	PYTHONDONTWRITEBYTECODE=1 $(CLIENTS)/bin/pytest tests/queues
	PYTHONDONTWRITEBYTECODE=1 $(CLIENTS)/bin/pytest tests/tokens
	PYTHONDONTWRITEBYTECODE=1 $(CLIENTS)/bin/pytest tests/migration
	PYTHONDONTWRITEBYTECODE=1 $(CLIENTS)/bin/pytest tests/manual
	$(MAKE) --no-print-directory test-example
	$(call in_each,$(SDKS) conformance,test)

test-example:
	$(call example_with,debug) test

conformance: test-build clients sdks ## every scenario of the SDKs on every transport, then their examples and packages
	$(MAKE) -C sdk/conformance all

sdks: ## the conformance drivers, except Rust's, which Cargo builds with the tests
	$(call in_each,$(SDKS),driver)

# Tests are selected by target and name, not by package: WORKSPACE resolves the same features as
# `make test`, so both use the same build.
QUICK_TARGETS := --lib --test integration --test log --test script --test repo
MODEL_TESTS := model:: random:: random_scripts:: _is_exact:: paging_changes_nothing:: throttled::
CRASH_TESTS := crash:: crashes:: every_call:: damage::
PROCESS_TESTS := cli:: clients:: cluster::across_nodes:: cluster::chaos:: cluster::failover:: cluster::forming:: \
	cluster::backup:: cluster::damage:: cluster::groups:: cluster::monitoring:: cluster::one_view:: cluster::operation:: \
	cluster::partitions:: cluster::secret:: cluster::startup:: fire_client:: kill9:: large_bodies:: management:: serve:: web_ui::

check: lint ## lint and the quick tests
	$(TEST_CARGO) test $(WORKSPACE) $(QUICK_TARGETS) -- \
		$(addprefix --skip ,$(MODEL_TESTS) $(CRASH_TESTS) $(PROCESS_TESTS))

SEEDS ?= $(shell now=$$(date +%s); echo $${now}000..$${now}100)

sim: ## simulate single nodes and clusters on 100 fresh seeds, or on given ones: make sim SEEDS=0..10000
	$(CARGO) run --release -p tanda-sim -- --seeds $(SEEDS)
	$(CARGO) run --release -p tanda-sim -- --cluster --seeds $(SEEDS)
	$(CARGO) run --release -p tanda-sim -- --differential --seeds $(SEEDS)

SOAK ?= steady
DURATION ?= $(if $(filter cloud,$(SOAK)),20m,30m)
# Runs one of the CLI's long tests, with the build of `make test` or the binary that BROKER names.
long_test = $(if $(BROKER),TANDA_BROKER="$(abspath $(BROKER))") \
	$(TEST_CARGO) test $(WORKSPACE) --test integration $(2) -- --ignored --nocapture $(1)

# The soak test requires a rate of messages.
OPTIMIZED_IO := $(foreach crate,runtime server,--config profile.test.package.tanda-$(crate).opt-level=1)

soak: ## three nodes under load and faults: make soak SOAK=cloud DURATION=20m; needs Linux
	$(if $(filter steady cloud,$(SOAK)),,$(error SOAK is "$(SOAK)"; use steady or cloud))
	TANDA_SOAK_DURATION="$(DURATION)" $(call long_test,cluster::soak::$(SOAK)::,$(OPTIMIZED_IO))

# The commit of release 0.1.3.
PREVIOUS_COMMIT := 099beb51
PREVIOUS ?= target/releases/$(PREVIOUS_COMMIT)/tanda

test-upgrade: test-released $(PREVIOUS) ## upgrade three nodes under load from the previous release; PREVIOUS names a ready binary
	TANDA_PREVIOUS="$(abspath $(PREVIOUS))" $(call long_test,cluster::upgrade::a_cluster)

test-released: clients ## the previous release's Rust examples, SDK drivers and scenarios with today's libraries
	$(call in_each,python typescript conformance,setup)
	$(if $(BROKER),TANDA="$(abspath $(BROKER))") CARGO="$(CARGO)" tests/released-programs.sh $(PREVIOUS_COMMIT) $(OPTIONS)

target/releases/%/tanda:
	CARGO="$(CARGO)" tests/build-release.sh $* $@

CLIENTS := target/clients

clients: $(CLIENTS)/installed ui/node_modules/installed ## the pinned clients and tools that tests and lint use

ui/node_modules/installed: ui/package-lock.json
	npm ci --silent --no-audit --no-fund --prefix ui
	touch $@

ui: ui/node_modules/installed ## rebuild the web UI's committed bundle
	npm run --silent --prefix ui build

LAPIN := tests/clients/lapin

$(CLIENTS)/installed: tests/clients/requirements.txt tests/clients/amqplib/package-lock.json \
		tests/install-tools.sh $(LAPIN)/Cargo.toml $(LAPIN)/Cargo.lock $(LAPIN)/src/main.rs
	python3 -m venv $(CLIENTS)
	$(CLIENTS)/bin/pip install --quiet --disable-pip-version-check -r tests/clients/requirements.txt
	tests/install-tools.sh $(CLIENTS)/bin
	cp tests/clients/amqplib/package.json tests/clients/amqplib/package-lock.json $(CLIENTS)
	npm ci --silent --no-audit --no-fund --prefix $(CLIENTS)
	$(CARGO) build --quiet --locked --manifest-path $(LAPIN)/Cargo.toml --target-dir $(CLIENTS)/lapin
	touch $@

TARGET ?= session_input
SECONDS ?= 600

fuzz: ## one fuzz target for some time: make fuzz TARGET=frame_decode SECONDS=3600; needs nightly Rust and cargo-fuzz
	$(CARGO) run -q -p tanda-fuzz -- fuzz/seeds
	mkdir -p fuzz/found/$(TARGET) fuzz/corpus/$(TARGET)
	$(CARGO) +nightly fuzz run -O $(TARGET) fuzz/found/$(TARGET) fuzz/corpus/$(TARGET) fuzz/seeds/$(TARGET) -- \
		-max_total_time=$(SECONDS) -max_len=8192 -rss_limit_mb=1024 -timeout=20

bench: ## the workloads against a server started for the run
	$(CARGO) run --release -p tanda-bench

PROFILE ?= release
BUILT := $(or $(CARGO_TARGET_DIR),target)/$(PROFILE)
PEERS := target/peers
ARGS ?= --json $(PEERS)/results.json --docs docs

bench-peers: $(PEERS)/installed ## RabbitMQ, NATS and Redis too; rewrites docs/reference/comparison.md
	$(CARGO) build --profile $(PROFILE) -p tanda-cli -p tanda-bench
	env -u CARGO PATH="$(abspath $(PEERS))/bin:$(abspath $(PEERS))/conda/bin:$$PATH" \
		$(BUILT)/tanda-bench peers $(ARGS)

$(PEERS)/installed: crates/bench/peers/install.sh crates/bench/peers/pom.xml
	crates/bench/peers/install.sh $(PEERS)
	touch $@

MESSAGES ?= 1000000
# The directories of rabbitmq-server. The benchmark uses the last.
RABBITMQ ?= target/rabbitmq/3.12.13/bin target/rabbitmq/4.2.5/bin

target/rabbitmq/%/bin:
	micromamba create -q -y -p "$(abspath $(@D))" --override-channels -c conda-forge rabbitmq-server=$*

# Runs Python with each of these RabbitMQs, and with an optimized build or the binary that BROKER names.
define with_rabbitmq
$(if $(BROKER),,$(CARGO) build --profile $(PROFILE))
for rabbitmq in $(abspath $(1)); do echo "$$rabbitmq"; \
	TANDA="$(abspath $(or $(BROKER),$(BUILT)/tanda))" RABBITMQ="$$rabbitmq" MESSAGES=$(MESSAGES) \
	PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=tests/amaquet $(CLIENTS)/bin/python $(2) || exit; done
endef

test-rabbitmq: $(CLIENTS)/installed | $(RABBITMQ) ## migrate from real RabbitMQs 3.12 and 4.2; needs micromamba
	$(call with_rabbitmq,$(RABBITMQ),-m pytest tests/migration $(OPTIONS))

bench-migrate: $(CLIENTS)/installed | $(lastword $(RABBITMQ)) ## a migration's rate beside RabbitMQ's deliveries, and its memory; needs Linux
	$(call with_rabbitmq,$(lastword $(RABBITMQ)),tests/migration/benchmark.py)

bench-sdks: ## each SDK beside its language's usual AMQP client
	$(CARGO) build --release
	TANDA=$(abspath $(or $(CARGO_TARGET_DIR),target))/release/tanda $(MAKE) -C sdk/conformance bench

WORKERS := crates/bench/workers

bench-workers: $(CLIENTS)/installed ## two tenants' shares of worker time, with pika, Celery and the Python SDK
	$(CARGO) build --profile $(PROFILE)
	TANDA=$(BUILT)/tanda PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$(CURDIR)/tests/amaquet:$(CURDIR)/sdk/python/src" \
		$(CLIENTS)/bin/python $(WORKERS)/measure.py $(OPTIONS)

ATTENTION := crates/bench/attention

bench-attention: $(CLIENTS)/installed ## the attention list and deliveries with 100,000 stuck queues; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE))
	TANDA=$(or $(TANDA),$(BUILT)/tanda) PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$(CURDIR)/tests/amaquet" \
		$(CLIENTS)/bin/python $(ATTENTION)/measure.py $(OPTIONS)

SCRIPTS := .ci/run sdk/go/tools/install-check.sh tests/install-tools.sh packaging/dist.sh packaging/local-cluster.sh \
	packaging/helm/check.sh packaging/licenses.sh crates/bench/peers/install.sh $(addprefix packaging/debian/,postinst prerm postrm) \
	tests/build-release.sh tests/released-programs.sh tests/rustc-wrapper.sh crates/cli/tests/cluster/upgrade/workload.sh

lint: lint-broker lint-sdks ## format, linters and documentation, warnings are errors

lint-sdks:
	$(call in_each,$(SDKS) conformance,lint)
	$(EXAMPLE) lint
	cd $(WORKERS) && "$(CURDIR)/target/sdk/python/venv/bin/mypy"
	cd $(ATTENTION) && "$(CURDIR)/target/sdk/python/venv/bin/mypy"

# Rustdoc omits a library's private items by default. With tanda-bench, the CLI's dependencies have the
# workspace's features, and are not compiled again.
lint-broker: clients
	$(CARGO) fmt --all --check
	shellcheck $(SCRIPTS)
	$(CLIENTS)/bin/ruff check --no-cache tests/management tests/amaquet tests/queues tests/tokens tests/migration tests/manual $(WORKERS) $(ATTENTION)
	$(CLIENTS)/bin/ruff format --no-cache --check tests/management tests/amaquet tests/queues tests/tokens tests/migration tests/manual $(WORKERS) $(ATTENTION)
	npm run --silent --prefix ui check
	$(CARGO) clippy $(WORKSPACE) --all-targets -- -D warnings
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc --workspace --no-deps
	RUSTDOCFLAGS="-D warnings" $(CARGO) doc -p tanda-cli -p tanda-bench --no-deps --document-private-items

COMPOSE ?= docker-compose

lint-containers: ## the Helm chart and the Compose files; needs helm and Docker Compose
	packaging/helm/check.sh
	RABBITMQ_DEFAULT_PASS=x $(COMPOSE) -f compose.yaml config --quiet
	RABBITMQ_DEFAULT_PASS=x $(COMPOSE) -f packaging/compose.cluster.yaml config --quiet

lint-dependencies: ## the licences, bans and sources of deny.toml; needs cargo-deny
	$(CARGO) deny --locked --log-level error check licenses bans sources

verify: lint test ## what CI runs

fix: clients ## format, and apply the fixes that the linters are sure of
	$(CLIENTS)/bin/ruff format --no-cache tests/management tests/amaquet tests/queues tests/tokens tests/migration tests/manual $(WORKERS) $(ATTENTION)
	npm run --silent --prefix ui fix
	$(call in_each,$(SDKS) conformance,fix)
	$(EXAMPLE) fix
	$(CARGO) fmt --all
	$(CARGO) clippy $(WORKSPACE) --all-targets --fix --allow-dirty --allow-staged
