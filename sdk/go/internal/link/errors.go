package link

import (
	"errors"
	"fmt"
	"io"
	"syscall"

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

// ClosedByPeer reports whether the peer has accepted a connection and then ended it, as a broker with
// a full listener does to an idle one.
func ClosedByPeer(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func mark(kind, err error) error {
	if err == nil || errors.Is(err, kind) {
		return err
	}
	return fmt.Errorf("%w: %w", kind, err)
}
