# The tools are those of the SDKs. `run` and `test` start the broker that TANDA names.
SDK := $(abspath ../../sdk)
NODE_BIN := $(SDK)/typescript/node_modules/.bin
PYTHON_BIN := $(abspath ../../target/sdk/python/venv/bin)
TANDA ?= ../../target/debug/tanda

override TANDA := $(abspath $(TANDA))
export TANDA
# examples/webhooks has the code that starts processes.
export PYTHONPATH := $(SDK)/python/src:$(abspath ../webhooks)
# A cache prefix would hide the bytecode of the installed tools.
unexport PYTHONPYCACHEPREFIX

.PHONY: run test lint fix link-sdk

run: link-sdk setup-python
	@$(PYTHON_BIN)/python -u tests/stack.py

test: link-sdk setup-python
	node --test --test-reporter=dot tests/summarize.test.ts
	$(PYTHON_BIN)/pytest $(OPTIONS)

lint: setup-typescript setup-python
	$(NODE_BIN)/biome ci --error-on-warnings && $(NODE_BIN)/tsc
	$(PYTHON_BIN)/ruff format --check && $(PYTHON_BIN)/ruff check && PYTHONPATH= $(PYTHON_BIN)/mypy

fix: setup-typescript setup-python
	$(NODE_BIN)/biome check --write
	$(PYTHON_BIN)/ruff check --fix --exit-zero --quiet && $(PYTHON_BIN)/ruff format

link-sdk:
	@$(MAKE) --silent -C $(SDK)/typescript build
	@mkdir -p node_modules && ln -sfn $(SDK)/typescript node_modules/tanda-client

setup-%:
	@$(MAKE) --silent -C $(SDK)/$* setup
