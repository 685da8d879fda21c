# `examples`, `install-check` and `bench` need a broker: TANDA_ADDR, TANDA_FIREMQ_URL, TANDA_AMQP_URL.

DRIVER := ../../target/sdk/typescript/driver
INSTALLED := node_modules/.package-lock.json
BIN := node_modules/.bin

.PHONY: setup fix lint build test driver examples install-check bench

setup: $(INSTALLED)

$(INSTALLED): package-lock.json
	npm ci --ignore-scripts
	touch $@

fix: setup
	$(BIN)/biome check --write

lint: setup
	$(BIN)/biome ci --error-on-warnings
	$(BIN)/tsc --noEmit

build: setup
	node scripts/build.js --no-types

test: build
	node --test --test-reporter=dot test/*.test.js

driver: build
	mkdir -p $(dir $(DRIVER))
	printf '#!/bin/sh\nexec node --experimental-websocket "%s" "$$@"\n' "$(CURDIR)/conformance/main.js" >$(DRIVER)
	chmod +x $(DRIVER)

examples: build
	for example in examples/*.js; do echo "$$example"; timeout 30 node "$$example" || exit 1; done

install-check: setup
	node scripts/install-check.js

bench: build
	node scripts/bench.js
