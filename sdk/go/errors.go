// Package tanda has the errors and reconnection settings that the clients in
// [tanda.invalid/tanda/fila] and [tanda.invalid/tanda/firemq] share.
package tanda

import "errors"

// Errors of both clients. Test for them with [errors.Is].
var (
	// ErrClosed means that the client or the subscription has ended.
	ErrClosed = errors.New("closed")
	// ErrDisconnected means that the connection failed, or that none was available in time.
	ErrDisconnected = errors.New("not connected to the broker")
	// ErrOutcomeUnknown accompanies another error if the request may have taken effect.
	ErrOutcomeUnknown = errors.New("the request may have taken effect")
	// ErrInvalid means that the client refused an argument and sent nothing.
	ErrInvalid = errors.New("invalid argument")
)

// Retryable reports whether the request that failed with err may succeed later. Check for
// [ErrOutcomeUnknown] before retrying a request that is not idempotent.
func Retryable(err error) bool {
	var refusal interface{ Retryable() bool }
	switch {
	case errors.Is(err, ErrClosed):
		return false
	case errors.As(err, &refusal):
		return refusal.Retryable()
	}
	return errors.Is(err, ErrDisconnected)
}
