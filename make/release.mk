# The packages, and the long tests that run before a release.

.PHONY: dist soak test-failover test-upgrade advisories test-rabbitmq test-platforms

##@ Releases

DIST := target/dist

dist: ## an archive and a Debian package in target/dist; the package needs dpkg-dev
	$(CARGO) build --release --locked
	rm -rf $(DIST)
	packaging/dist.sh $(TARGET_DIR)/release/tanda $(DIST)

advisories: ## look up the dependencies in the advisory databases; needs cargo-deny and the internet
	python3 -m venv target/advisories
	target/advisories/bin/pip install --quiet --disable-pip-version-check --upgrade pip-audit
	CARGO="$(CARGO)" tests/advisories.sh

SOAK ?= steady
DURATION ?= $(if $(filter cloud,$(SOAK)),20m,$(if $(filter network,$(SOAK)),15m,30m))
# Runs one of the CLI's long tests, with the build of `make test` or the binary that BROKER names.
long_test = $(if $(BROKER),TANDA_BROKER="$(abspath $(BROKER))") \
	$(WHOLE_BUILD) $(CARGO) test $(TESTED) --test processes -- --ignored --nocapture $(1)

soak: ## three nodes under load and faults: make soak SOAK=cloud DURATION=20m; needs Linux, and root for SOAK=network
ifeq ($(SOAK),network)
	$(MAKE) --no-print-directory $(CLIENTS)/installed $(if $(BROKER),,broker)
	PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=sdk/python/src $(CLIENTS)/bin/python tests/soak/main.py --duration "$(DURATION)" \
		--broker "$(or $(BROKER),$(TARGET_DIR)/debug/tanda)" --logs $(TARGET_DIR)/tmp/soak-network $(OPTIONS)
else
	$(if $(filter steady cloud,$(SOAK)),,$(error SOAK is "$(SOAK)"; use steady, cloud or network))
	TANDA_SOAK_DURATION="$(DURATION)" $(call long_test,cluster::soak::$(SOAK)::)
endif

FAULTS ?= 100

test-failover: clients $(if $(BROKER),,test-broker sdks) ## named jobs of all SDKs while nodes and workers fail: make test-failover FAULTS=20 SEED=7
	PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=sdk/conformance $(if $(BROKER),TANDA="$(abspath $(BROKER))") $(CLIENTS)/bin/pytest tests/failover
	PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=sdk/conformance:sdk/python/src $(CLIENTS)/bin/python tests/failover/main.py --faults "$(FAULTS)" \
		$(if $(SEED),--seed "$(SEED)") $(if $(BROKER),--broker "$(BROKER)") $(OPTIONS)

# The commit of release 0.1.6.
PREVIOUS_COMMIT := 176ecb0d
PREVIOUS ?= target/releases/$(PREVIOUS_COMMIT)/tanda

test-upgrade: clients $(PREVIOUS) ## upgrade three nodes under load from the previous release; PREVIOUS names a ready binary
	TANDA_PREVIOUS="$(abspath $(PREVIOUS))" $(call long_test,cluster::upgrade::a_cluster a_cluster_that_runs_unfinalized)

target/releases/%/tanda:
	CARGO="$(CARGO)" tests/build-release.sh $* $@

test-platforms: ## type-check for Apple Silicon, and run an arm64 build under QEMU; needs rustup, g++-aarch64-linux-gnu and qemu-user
	CARGO="$(CARGO)" tests/platforms.sh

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

test-rabbitmq: $(CLIENTS)/installed | $(RABBITMQ) ## migrate from real RabbitMQs 3.12 and 4.2, and compare the image with 4.2; needs micromamba and root
	$(call with_rabbitmq,$(RABBITMQ),-m pytest tests/migration $(OPTIONS))
