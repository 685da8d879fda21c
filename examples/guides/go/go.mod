module tanda.invalid/guides

go 1.24.0

require tanda.invalid/tanda v0.0.0

require golang.org/x/sync v0.19.0

replace tanda.invalid/tanda => ../../../sdk/go
