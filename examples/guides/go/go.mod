module tanda.invalid/guides

go 1.27.0

require (
	golang.org/x/sync v0.25.0
	tanda.invalid/tanda v0.0.0
)

replace tanda.invalid/tanda => ../../../sdk/go
