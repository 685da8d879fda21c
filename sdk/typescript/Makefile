# `examples` and `install-check` need a broker: TANDA_URL, TANDA_ADDR, TANDA_HTTP_URL and
# TANDA_FIREMQ_URL.

DRIVER := ../../target/sdk/typescript/driver
README := $(dir $(DRIVER))readme
INSTALLED := node_modules/.package-lock.json
BUILT := dist/esm/package.json
BIN := node_modules/.bin

.PHONY: setup fix lint build test driver examples install-check

setup: $(INSTALLED)

$(INSTALLED): package-lock.json
	npm ci --ignore-scripts
	touch $@

fix: setup
	$(BIN)/biome check --write

lint: setup
	$(BIN)/biome ci --error-on-warnings
	node test/nestjs-page.js
	$(BIN)/tsc --project test
	$(BIN)/tsc --project test/tsconfig.browser.json

build: $(BUILT)

# Suites that run in parallel share the build, so it is written only after a change.
$(BUILT): $(INSTALLED) scripts/build.js $(shell find src)
	node scripts/build.js --no-types

test: build
	node --test --test-reporter=dot test/*.test.js

driver: build
	mkdir -p $(dir $(DRIVER))
	printf '#!/bin/sh\nexec node "%s" "$$@"\n' "$(CURDIR)/conformance/main.js" >$(DRIVER)
	awk '/^```/ && inside { exit } inside; /^```/ { inside = 1 }' README.md >$(README).ts
	printf '#!/bin/sh\ncd "%s" && exec node --input-type=module-typescript <"%s"\n' "$(CURDIR)" "$(abspath $(README)).ts" >$(README)
	chmod +x $(DRIVER) $(README)

examples: build
	for example in examples/*.js; do echo "$$example"; timeout 30 node "$$example" || exit 1; done
	TANDA_RECIPE_URL="$$TANDA_URL" node --test test/nestjs.test.js

install-check: setup
	node scripts/install-check.js
