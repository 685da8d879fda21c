# Installs and builds the programs of `make bench-jobs`, `make bench-handles` and `make bench-processes`.
# It needs no root, and starts no service.

ROOT := $(abspath ../../..)
OUT := $(ROOT)/target/jobs
TYPESCRIPT := $(ROOT)/sdk/typescript
NODE_BIN := $(TYPESCRIPT)/node_modules/.bin
SERVERS := redis-server=8.8.0 postgresql=18.6

# The SDK's settings, so that its compiled packages are shared.
export CGO_ENABLED := 0
export GOFLAGS += -buildvcs=false

.PHONY: programs python-programs node-programs node-tools fix lint lint-types

python-programs: $(OUT)/conda/installed $(OUT)/venv/installed

node-programs: $(OUT)/node_modules/installed
	$(MAKE) -C $(TYPESCRIPT) build
	$(NODE_BIN)/esbuild typescript/*.ts --log-level=warning --outdir=$(OUT) --out-extension:.js=.mjs

programs: python-programs node-programs
	go -C go build -o $(OUT)/go-client .

$(OUT)/conda/installed: Makefile
	rm -rf $(@D)
	micromamba create -q -y -p $(@D) -c conda-forge $(SERVERS)
	touch $@

$(OUT)/venv/installed: requirements.txt
	python3 -m venv $(@D)
	$(@D)/bin/pip install --quiet --disable-pip-version-check -r $<
	touch $@

$(OUT)/node_modules/installed: typescript/package.json typescript/package-lock.json
	mkdir -p $(OUT)
	cp $^ $(OUT)
	npm ci --silent --ignore-scripts --no-audit --no-fund --prefix $(OUT)
	ln -s ../../../sdk/typescript $(@D)/tanda-client
	touch $@

node-tools:
	$(MAKE) -C $(TYPESCRIPT) setup

fix: node-tools
	gofmt -s -w go
	cd typescript && $(NODE_BIN)/biome check --write

# The root Makefile checks the Python and Rust programs.
lint: node-tools
	@unformatted=$$(gofmt -s -l go) && test -z "$$unformatted" || { echo "run make fix for: $$unformatted"; exit 1; }
	cd typescript && $(NODE_BIN)/biome ci --error-on-warnings

# These checks download and compile the peers.
lint-types: node-tools $(OUT)/node_modules/installed
	go -C go vet .
	$(NODE_BIN)/tsc -p typescript
