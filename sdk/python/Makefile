# `examples` and `install-check` use the broker that TANDA_URL, TANDA_ADDR, TANDA_HTTP_URL and
# TANDA_FIREMQ_URL name.
OUT := $(abspath ../../target/sdk/python)
# A cache prefix would hide the bytecode of the standard library and of the installed tools.
unexport PYTHONPYCACHEPREFIX
BIN := $(OUT)/venv/bin
PYTHON := PYTHONPATH=$(CURDIR)/src $(BIN)/python

.PHONY: setup fix lint test recipes driver examples install-check

setup: $(OUT)/installed

$(OUT)/installed: requirements.txt
	python3 -m venv $(OUT)/venv
	$(BIN)/pip install --no-compile --quiet --disable-pip-version-check -r requirements.txt
	touch $@

fix: setup
	$(BIN)/ruff check --fix --exit-zero --quiet
	$(BIN)/ruff format

lint: setup
	$(BIN)/ruff format --check
	$(BIN)/ruff check
	$(BIN)/mypy

test: setup
	$(BIN)/pytest

# Runs the manual's recipes for Python. It needs PostgreSQL, and the broker that TANDA names.
# Without cached bytecode, each of their processes would compile Django.
TANDA ?= ../../target/debug/tanda
RECIPES := recipes
recipes: setup
	PYTHONDONTWRITEBYTECODE= TANDA=$(abspath $(TANDA)) $(BIN)/pytest -c recipes/pytest.ini $(RECIPES) $(ARGS)

# The scenarios start hundreds of drivers, which must not each compile the SDK.
CACHED := PYTHONDONTWRITEBYTECODE= PYTHONPYCACHEPREFIX="$(OUT)/pycache"

driver: setup
	printf '#!/bin/sh\nexport $(CACHED) PYTHONPATH="%s"\nexec "%s" -m driver "$$@"\n' \
		'$(CURDIR)/src:$(CURDIR)/tools' '$(BIN)/python' > $(OUT)/driver
	awk '/^```/ && inside { exit } inside; /^```python/ { inside = 1 }' README.md > $(OUT)/readme.py
	printf '#!/bin/sh\nexport $(CACHED) PYTHONPATH="%s"\nexec "%s" -u "$$0.py"\n' \
		'$(CURDIR)/src' '$(BIN)/python' > $(OUT)/readme
	chmod +x $(OUT)/driver $(OUT)/readme

examples: setup
	set -e; for example in examples/*.py; do echo "$$example"; $(PYTHON) "$$example"; done

install-check: setup
	$(PYTHON) tools/install_check.py
