# Builds the manual's site. The root Makefile's `docs` runs this after rustdoc.

ROOT := $(abspath ..)
SITE := $(ROOT)/target/docs
TOOLS := $(ROOT)/target/site
INSTALLED := node_modules/.package-lock.json
BIN := node_modules/.bin
TYPESCRIPT := $(ROOT)/sdk/typescript
BIOME := $(TYPESCRIPT)/node_modules/.bin/biome
TSC := $(TYPESCRIPT)/node_modules/.bin/tsc
PYTHON := $(ROOT)/target/sdk/python/venv/bin/python

.PHONY: build pages typescript python rust setup-typescript setup-python fix lint

build: typescript python rust
	node src/check-links.js $(SITE)

# VitePress empties the site's folder, so it runs before the other generators. Its pages include Go's reference.
pages: $(INSTALLED)
	$(BIN)/vitepress build --outDir $(SITE)

# TypeDoc's older compiler lacks the newest built-ins, so only the SDK's lint checks the types.
typescript: pages setup-typescript
	$(BIN)/typedoc $(addprefix $(TYPESCRIPT)/src/,index.ts testing.ts opentelemetry.ts firemq/node.ts firemq/browser.ts) \
		--tsconfig $(TYPESCRIPT)/tsconfig.json --readme none --disableSources --excludeExternals \
		--skipErrorChecking --logLevel Error --out $(SITE)/api/typescript

python: pages $(TOOLS)/pdoc/installed
	PYTHONPATH=$(TOOLS)/pdoc:$(ROOT)/sdk/python/src $(PYTHON) -B src/python_reference.py --docformat google --no-show-source \
		tanda $(addprefix tanda.,jobs jobs.testing jobs.tracing management fila fila.testing firemq) -o $(SITE)/api/python

rust: pages
	cp -r $(RUSTDOC_OUTPUT) $(SITE)/api/rust

$(INSTALLED): package-lock.json
	npm ci --silent --ignore-scripts
	touch $@

# pdoc imports the SDK, so it runs in the SDK's environment.
$(TOOLS)/pdoc/installed: requirements.txt | setup-python
	rm -rf $(@D)
	$(PYTHON) -m pip install --quiet --disable-pip-version-check --no-compile --no-deps --target $(@D) -r $<
	touch $@

setup-typescript setup-python: setup-%:
	$(MAKE) -C $(ROOT)/sdk/$* setup

fix: setup-typescript setup-python
	$(BIOME) check --write
	$(PYTHON) -m ruff format --no-cache src

lint: $(INSTALLED) $(TOOLS)/pdoc/installed setup-typescript
	$(BIOME) ci --error-on-warnings
	$(TSC)
	$(PYTHON) -m ruff format --no-cache --check src
	$(PYTHON) -m ruff check --no-cache src
	PYTHONPATH=$(TOOLS)/pdoc $(PYTHON) -m mypy --strict --cache-dir $(TOOLS)/mypy src/python_reference.py
