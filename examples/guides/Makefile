# The tools are those of the SDKs. tests/manual/test_guides.py builds and runs the programs.
SDK := $(abspath ../../sdk)
OUT := $(abspath ../../target/examples/guides)
NODE_BIN := $(SDK)/typescript/node_modules/.bin
PYTHON_BIN := $(abspath ../../target/sdk/python/venv/bin)

# With the settings of sdk/go, the compiled packages are shared.
export CGO_ENABLED := 0
export GOFLAGS += -buildvcs=false
# A cache prefix would hide the bytecode of the installed tools.
unexport PYTHONPYCACHEPREFIX

.PHONY: lint fix build-typescript build-go

lint: setup-typescript setup-python
	cd typescript && $(NODE_BIN)/biome ci --error-on-warnings && $(NODE_BIN)/tsc
	cd python && $(PYTHON_BIN)/ruff format --check && $(PYTHON_BIN)/ruff check && $(PYTHON_BIN)/mypy
	@unformatted=$$(gofmt -s -l go) && test -z "$$unformatted" || { echo "run make fix for: $$unformatted"; exit 1; }
	go -C go vet ./...

fix: setup-typescript setup-python
	cd typescript && $(NODE_BIN)/biome check --write
	cd python && $(PYTHON_BIN)/ruff check --fix --exit-zero --quiet && $(PYTHON_BIN)/ruff format
	gofmt -s -w go
	go -C go mod tidy

build-typescript:
	@$(MAKE) --silent -C $(SDK)/typescript build
	mkdir -p typescript/node_modules
	ln -sfn $(SDK)/typescript typescript/node_modules/tanda-client

build-go:
	go -C go build -ldflags='-s -w' -o $(OUT)/go/ ./...

setup-%:
	@$(MAKE) --silent -C $(SDK)/$* setup
