module tanda.invalid/tanda/tools

go 1.24.0

require (
	github.com/rabbitmq/amqp091-go v1.17.0
	tanda.invalid/tanda v0.0.0
)

require (
	github.com/coder/websocket v1.8.15 // indirect
	github.com/philhofer/fwd v1.2.0 // indirect
	github.com/tinylib/msgp v1.6.5 // indirect
)

replace tanda.invalid/tanda => ../
