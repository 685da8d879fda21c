OUT := $(abspath ../../target/sdk/go)
STATICCHECK_VERSION := v0.8.2
# Building staticcheck takes longer than everything else, so an installed one is used if there is one.
STATICCHECK ?= $(or $(shell command -v staticcheck),$(OUT)/staticcheck-$(STATICCHECK_VERSION))

# All targets share these settings, and so their compiled packages.
export CGO_ENABLED := 0
export GOFLAGS += -buildvcs=false

.PHONY: setup modules fix lint test race fuzz driver examples install-check

setup: $(STATICCHECK) modules

modules:
	go mod download
	go -C tools mod download

$(OUT)/staticcheck-$(STATICCHECK_VERSION):
	GOBIN=$(OUT) go install -ldflags='-s -w' honnef.co/go/tools/cmd/staticcheck@$(STATICCHECK_VERSION)
	mv $(OUT)/staticcheck $@

fix:
	gofmt -s -w .
	go mod tidy
	go -C tools mod tidy

# The module in tools sees both modules, so one run of each linter covers everything.
lint: $(STATICCHECK)
	@unformatted=$$(gofmt -s -l .) && test -z "$$unformatted" || { echo "run make fix for: $$unformatted"; exit 1; }
	go -C tools vet tanda.invalid/tanda/...
	cd tools && $(STATICCHECK) tanda.invalid/tanda/...

test:
	go test -vet=off -ldflags='-s -w' ./fila ./firemq ./jobs ./manage ./internal/...
	go -C tools test -vet=off -ldflags='-s -w' ./jobsoteltest

race:
	CGO_ENABLED=1 go test -race ./...

fuzz:
	go test ./fila -run '^$$' -fuzz . -fuzztime 20s
	go test ./firemq -run '^$$' -fuzz . -fuzztime 20s

driver:
	go -C tools build -ldflags='-s -w' -o $(OUT)/ ./driver
	awk '/^```go$$/ { inside = 1; next } inside && /^```$$/ { exit } inside' README.md >$(OUT)/readme.go
	go build -ldflags='-s -w' -o $(OUT)/readme $(OUT)/readme.go

examples:
	go build -ldflags='-s -w' -o $(OUT)/examples/ ./examples/...
	for example in $(notdir $(wildcard examples/*)); do $(OUT)/examples/$$example || exit; done

install-check:
	tools/install-check.sh
