module tanda.invalid/tanda

go 1.24.0

require (
	github.com/coder/websocket v1.8.15
	github.com/tinylib/msgp v1.6.5
	go.opentelemetry.io/otel v1.41.0
	go.opentelemetry.io/otel/trace v1.41.0
	golang.org/x/sync v0.19.0
)

require (
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/philhofer/fwd v1.2.0 // indirect
)
