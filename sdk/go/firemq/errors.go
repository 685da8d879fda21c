package firemq

import (
	"errors"
	"fmt"

	"tanda.invalid/tanda"
)

// Errors of this package. Test for them with [errors.Is].
var (
	// ErrUnroutable accompanies the [*Error] of a mandatory message that reached no queue.
	ErrUnroutable = errors.New("the broker returned the message")
	// ErrNacked accompanies the [*Error] of a message that the broker did not accept.
	ErrNacked = errors.New("the broker nacked the message")
	// ErrStaleDelivery means that a delivery's connection has ended, which requeued the message.
	ErrStaleDelivery = errors.New("the delivery's connection has ended; the broker delivers it again")
	// ErrSettled means that a delivery was already acked or nacked.
	ErrSettled = errors.New("the delivery is already settled")
	// ErrEmpty means that [Client.Get] found no message.
	ErrEmpty = errors.New("the queue is empty")
)

// Code is a reply code, as in AMQP. Test for one with errors.Is(err, firemq.NotFound).
type Code uint16

// The reply codes.
const (
	NoRoute            Code = 312
	ConnectionForced   Code = 320
	AccessRefused      Code = 403
	NotFound           Code = 404
	ResourceLocked     Code = 405
	PreconditionFailed Code = 406
	FrameError         Code = 501
	SyntaxError        Code = 502
	CommandInvalid     Code = 503
	ResourceError      Code = 506
	NotAllowed         Code = 530
	NotImplemented     Code = 540
	InternalError      Code = 541
)

func (c Code) Error() string { return fmt.Sprintf("reply code %d", uint16(c)) }

// Retryable reports whether the code describes a temporary condition.
func (c Code) Retryable() bool {
	return c == ConnectionForced || c == ResourceLocked || c == ResourceError || c == InternalError
}

// Error is a refusal by the broker.
type Error struct {
	Code    Code
	Message string
}

func (e *Error) Error() string { return fmt.Sprintf("firemq: %s (%v)", e.Message, e.Code) }

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }

// Is matches [tanda.ErrOutcomeUnknown] for [InternalError], which a node of a cluster sends if it
// loses its leader during a request.
func (e *Error) Is(target error) bool {
	return target == tanda.ErrOutcomeUnknown && e.Code == InternalError
}
