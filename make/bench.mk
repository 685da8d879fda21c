# The benchmarks; docs/development/internals/benchmarking.md describes them.

.PHONY: bench bench-aged bench-release bench-peers bench-jobs bench-handles bench-processes bench-migrate bench-workers bench-attention bench-operations

##@ Benchmarks

bench: ## the workloads against a server started for the run
	$(CARGO) run --release -p tanda-bench

VOLUME_MIB ?= 2048

bench-aged: ## disk reclaim under ten volumes of traffic; VOLUME_MIB=N sets the volume's size
	$(CARGO) build --profile $(PROFILE) -p tanda-cli -p tanda-bench
	env -u CARGO $(BUILT)/tanda-bench --only aged/ --runs 1 --volume-mib $(VOLUME_MIB) $(OPTIONS)

bench-release: PREVIOUS = target/releases/$(PREVIOUS_COMMIT)-$(PROFILE)/tanda
bench-release: ## instructions for each message, beside the previous release's; needs Valgrind; PREVIOUS names a ready binary
	test -x $(PREVIOUS) || CARGO="$(CARGO)" tests/build-release.sh $(PREVIOUS_COMMIT) $(PREVIOUS) $(PROFILE)
	$(CARGO) build --profile $(PROFILE) -p tanda-cli -p tanda-bench
	env -u CARGO $(BUILT)/tanda-bench release $(abspath $(PREVIOUS)) --runs 1 $(OPTIONS)

PEERS := target/peers
ARGS ?= --json $(PEERS)/results.json --docs docs

bench-peers: $(PEERS)/installed ## RabbitMQ, NATS and Redis too; rewrites docs/reference/comparison.md
	$(CARGO) build --profile $(PROFILE) -p tanda-cli -p tanda-bench
	env -u CARGO PATH="$(abspath $(PEERS))/bin:$(abspath $(PEERS))/conda/bin:$$PATH" \
		$(BUILT)/tanda-bench peers $(ARGS)

$(PEERS)/installed: tools/bench/peers/install.sh tools/bench/peers/pom.xml
	tools/bench/peers/install.sh $(PEERS)
	touch $@

JOBS := target/jobs
RUST_CLIENT ?= $(BUILT)/tanda-bench-jobs

bench-jobs: ARGS = --json $(JOBS)/results.json --docs docs
bench-jobs: ## each SDK beside its language's job libraries; rewrites docs/reference/comparison.md; TANDA=FILE skips the Rust build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE) -p tanda-cli -p tanda-bench)
	$(BENCH_JOBS) programs
	TANDA=$(abspath $(or $(TANDA),$(BUILT)/tanda)) RUST_CLIENT=$(abspath $(RUST_CLIENT)) \
		PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$(CURDIR)/sdk/python/src" \
		$(JOBS)/venv/bin/python tools/bench/jobs/measure.py --profile $(PROFILE) $(ARGS) $(OPTIONS)

bench-handles: ## results, progress and watches of tracked jobs, beside Celery and BullMQ; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE))
	$(BENCH_JOBS) python-programs node-programs
	TANDA=$(abspath $(or $(TANDA),$(BUILT)/tanda)) PYTHONDONTWRITEBYTECODE=1 \
		PYTHONPATH="$(CURDIR)/sdk/python/src" $(JOBS)/venv/bin/python tools/bench/jobs/handles.py $(OPTIONS)

bench-processes: ## Python's worker command with one and two processes, beside Celery and Dramatiq; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE))
	$(BENCH_JOBS) python-programs
	TANDA=$(abspath $(or $(TANDA),$(BUILT)/tanda)) PYTHONDONTWRITEBYTECODE= PYTHONPYCACHEPREFIX="$(abspath $(JOBS))/pycache" \
		PYTHONPATH="$(CURDIR)/sdk/python/src" $(JOBS)/venv/bin/python tools/bench/jobs/cpu.py $(OPTIONS)

bench-migrate: $(CLIENTS)/installed | $(lastword $(RABBITMQ)) ## a migration's rate beside RabbitMQ's deliveries, and its memory; needs Linux
	$(call with_rabbitmq,$(lastword $(RABBITMQ)),tests/migration/benchmark.py)

bench-workers: $(CLIENTS)/installed ## two tenants' shares of worker time, with pika, Celery and the Python SDK; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE))
	TANDA=$(or $(TANDA),$(BUILT)/tanda) PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$(CURDIR)/tests/amaquet:$(CURDIR)/sdk/python/src" \
		$(CLIENTS)/bin/python tools/bench/workers/measure.py $(OPTIONS)

bench-attention: $(CLIENTS)/installed ## the attention list and deliveries with 100,000 stuck queues; TANDA=FILE skips the build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE))
	TANDA=$(or $(TANDA),$(BUILT)/tanda) PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$(CURDIR)/tests/amaquet" \
		$(CLIENTS)/bin/python tools/bench/attention/measure.py $(OPTIONS)

bench-operations: setup-conformance sdks ## operations through each interface, at two sizes; TANDA=FILE skips the Rust build
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE))
	$(if $(TANDA),,$(CARGO) build --profile $(PROFILE) -p tanda-client --all-features --example conformance)
	$(if $(TANDA),,TANDA_RUST_DRIVER=$(abspath $(BUILT))/examples/conformance) TANDA=$(abspath $(or $(TANDA),$(BUILT)/tanda)) \
		PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$(CURDIR)/sdk/conformance" \
		target/sdk/conformance/venv/bin/python tools/bench/operations/measure.py $(OPTIONS)
