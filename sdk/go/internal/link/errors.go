package link

import (
	"errors"
	"fmt"

	"tanda.invalid/tanda"
)

// ErrGateway marks an upgrade that a proxy could not pass to a node, with HTTP 502, 503 or 504.
var ErrGateway = errors.New("no node has served the upgrade to Fila")

// Disconnected marks err as the cause of a failed connection.
func Disconnected(err error) error { return mark(tanda.ErrDisconnected, err) }

// Closed marks err as the cause of a client's end.
func Closed(err error) error { return mark(tanda.ErrClosed, err) }

// Invalid marks err as the reason why the client refused an argument.
func Invalid(err error) error { return mark(tanda.ErrInvalid, err) }

// Unknown marks err as the failure of a request that may have taken effect.
func Unknown(err error) error { return mark(tanda.ErrOutcomeUnknown, err) }

func mark(kind, err error) error {
	if err == nil || errors.Is(err, kind) {
		return err
	}
	return fmt.Errorf("%w: %w", kind, err)
}
