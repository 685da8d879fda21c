ROOT := $(abspath ../..)
VENV := $(ROOT)/target/sdk/conformance/venv
CARGO ?= cargo
# The SDKs that have a Makefile of their own.
SDKS ?= go typescript python
export PYTHONPYCACHEPREFIX := $(ROOT)/target/sdk/conformance/pycache
export PYTHONDONTWRITEBYTECODE :=

.PHONY: setup lint fix drivers test all

setup: $(VENV)/installed

$(VENV)/installed: requirements.txt
	python3 -m venv $(VENV)
	$(VENV)/bin/pip install --no-compile --quiet --disable-pip-version-check -r requirements.txt
	touch $@

lint: setup
	$(VENV)/bin/ruff format --check --quiet
	$(VENV)/bin/ruff check --quiet
	$(VENV)/bin/mypy

fix: setup
	$(VENV)/bin/ruff check --quiet --fix-only
	$(VENV)/bin/ruff format --quiet

drivers:
	cd $(ROOT) && $(CARGO) build --quiet -p tanda-client --all-features --examples
	for sdk in $(SDKS); do $(MAKE) -C ../$$sdk driver || exit; done

test: setup
	$(VENV)/bin/pytest $(ARGS)

all: setup
	$(VENV)/bin/pytest --full $(ARGS)
	$(VENV)/bin/python -m suite.targets --make examples --make install-check $(SDKS)
