package fila

import (
	"errors"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// The causes with which a worker cancels a handler's context. Test the result of [context.Cause]
// with [errors.Is].
var (
	// ErrTimeout means that the handler has outlasted [WorkOptions.Timeout].
	ErrTimeout = errors.New("the handler exceeded its time limit")
	// ErrLeaseLost means that another consumer may have the message, or that it was cancelled.
	ErrLeaseLost = errors.New("the lease has ended")
	// ErrShutdown means that the handler has outlasted the shutdown timeout.
	ErrShutdown = link.ErrShutdown
)

// timeoutError is [ErrTimeout] with the limit.
type timeoutError time.Duration

func (e timeoutError) Error() string { return ErrTimeout.Error() + " of " + time.Duration(e).String() }
func (e timeoutError) Unwrap() error { return ErrTimeout }

// ErrPermanent, as part of a handler's error, dead-letters the message without a retry. It takes
// precedence over [RetryAfter], [Postpone] and [CoolDown].
var ErrPermanent = errors.New("permanent failure")

// Permanent wraps err so that it matches [ErrPermanent] and keeps its text. Permanent(nil) is nil.
func Permanent(err error) error {
	if err == nil {
		return nil
	}
	return &permanentError{link.ErrorText(err), err}
}

type permanentError struct {
	text string
	err  error
}

func (e *permanentError) Error() string        { return e.text }
func (e *permanentError) Unwrap() error        { return e.err }
func (e *permanentError) Is(target error) bool { return target == ErrPermanent }

// RetryAfter wraps a handler's error, so that the next attempt comes after delay instead of the
// queue's backoff.
func RetryAfter(delay time.Duration, err error) error { return &retryError{Retried, delay, err} }

// Postpone returns a handler's result that makes the worker call [Delivery.Postpone]. The worker
// neither logs nor traces it as a failure. err is the reason, and may be nil.
func Postpone(delay time.Duration, err error) error { return &retryError{Postponed, delay, err} }

// CoolDown is [Postpone] for [Delivery.CoolDown].
func CoolDown(delay time.Duration, err error) error { return &retryError{CooledDown, delay, err} }

// SettlementOf returns how a worker settles a message whose handler has returned result.
func SettlementOf(result error) Settlement {
	if result == nil {
		return Settlement{Kind: Acked}
	}
	var retry *retryError
	switch reason := link.ErrorText(result); {
	case errors.Is(result, ErrPermanent):
		return Settlement{Kind: Rejected, Reason: reason}
	case errors.As(result, &retry):
		return Settlement{retry.kind, reason, retry.delay}
	default:
		return Settlement{Kind: Nacked, Reason: reason}
	}
}

type retryError struct {
	kind  SettlementKind
	delay time.Duration
	err   error
}

func (e *retryError) Error() string {
	if e.err == nil {
		return "retry after " + e.delay.String()
	}
	return e.err.Error()
}

func (e *retryError) Unwrap() error { return e.err }
