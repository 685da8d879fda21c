package jobs

import (
	"maps"

	"tanda.invalid/tanda/fila"
)

// The broker acts on these headers, and only the SDK or the broker sets them.
const (
	trackHeader        = "tanda-track"
	onDeadLetterHeader = "tanda-on-dead-letter"
	continuedHeader    = "tanda-continued"
)

// origin is what a job had before the middleware.
type origin struct {
	scope
	isTracked    bool
	onDeadLetter string
}

func originOf(m fila.Message) origin {
	return origin{scopeOf(m), m.Headers[trackHeader] != "", m.Headers[onDeadLetterHeader]}
}

// reconcile moves the keys of m to the tenant that the middleware has given it, and undoes any
// change to the reserved headers.
func (o origin) reconcile(m fila.Message) fila.Message {
	m = o.rescope(m)
	var trackedKey string
	if o.isTracked {
		trackedKey = m.IdempotencyKey
	}
	m.Headers = withHeader(m.Headers, trackHeader, trackedKey)
	m.Headers = withHeader(m.Headers, onDeadLetterHeader, o.onDeadLetter)
	m.Headers = withHeader(m.Headers, continuedHeader, "")
	return m
}

// withHeader removes the header if value is "". It changes only a copy, because the middleware may
// send its message again.
func withHeader(headers map[string]string, name, value string) map[string]string {
	if headers[name] == value {
		return headers
	}
	changed := map[string]string{}
	maps.Copy(changed, headers)
	if changed[name] = value; value == "" {
		delete(changed, name)
	}
	return changed
}
