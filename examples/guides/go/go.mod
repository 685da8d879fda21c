module tanda.invalid/guides

go 1.27.0

require tanda.invalid/tanda v0.0.0

require golang.org/x/sync v0.25.0 // indirect

replace tanda.invalid/tanda => ../../../sdk/go
