# `run` and `test` start the broker that TANDA names, by default `tanda` on the PATH.
OUT := $(abspath ../../target/examples/webhooks)
BIN := $(OUT)/venv/bin
INSTALL := $(BIN)/pip install --quiet --disable-pip-version-check
export PYTHONDONTWRITEBYTECODE := 1
# A cache prefix would hide the bytecode of the standard library and of the installed packages.
unexport PYTHONPYCACHEPREFIX

.PHONY: run setup test lint fix

run: $(OUT)/installed
	@$(BIN)/python -u -m demo

setup: $(OUT)/installed-dev

test: $(OUT)/installed-dev
	$(BIN)/pytest $(OPTIONS)

lint: $(OUT)/installed-dev
	$(BIN)/ruff format --no-cache --check
	$(BIN)/ruff check --no-cache
	$(BIN)/mypy --cache-dir $(OUT)/mypy

fix: $(OUT)/installed-dev
	$(BIN)/ruff check --no-cache --fix --exit-zero --quiet
	$(BIN)/ruff format --no-cache

$(OUT)/installed: requirements.txt
	python3 -m venv $(OUT)/venv
	$(INSTALL) -r requirements.txt
	$(INSTALL) --no-build-isolation --no-deps --editable ../../sdk/python
	touch $@

$(OUT)/installed-dev: requirements-dev.txt $(OUT)/installed
	$(INSTALL) -r requirements-dev.txt
	touch $@
