package tanda

import "time"

// Reconnect configures what a client does after it loses its connection. With the zero value, the
// client reconnects until it is closed or the broker refuses its API key or password.
type Reconnect struct {
	// Disabled closes the client when the connection fails.
	Disabled bool
	// The delay between attempts doubles from MinDelay (100 ms) to MaxDelay (5 s), with jitter.
	// Until an outage has lasted for Wait, a Fila client stops doubling it at 500 ms.
	MinDelay, MaxDelay time.Duration
	// Wait is how long a call waits for a connection or a cluster's leader. The default is 10 s.
	Wait time.Duration
	// OnChange receives each change of state after Dial, in order, with its cause if there is one.
	// The client waits for it to return, so it must not block or call the client.
	// Its panic is logged.
	OnChange func(State, error)
}

// State is the state of a client's connection.
type State string

// The states of a client. Closed is final.
const (
	Connected    State = "connected"
	Reconnecting State = "reconnecting"
	Closed       State = "closed"
)
