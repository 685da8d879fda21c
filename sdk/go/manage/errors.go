package manage

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// Code is an error code of the HTTP API. Test for one with errors.Is(err, manage.MessageLeased).
type Code string

// The codes that programs most often handle. The last four come from this package.
const (
	QueueNotFound      Code = "queue_not_found"
	MessageNotFound    Code = "message_not_found"
	MessageLeased      Code = "message_leased"
	MessageNotDelayed  Code = "message_not_delayed"
	ScheduleNotFound   Code = "schedule_not_found"
	ScheduleTaken      Code = "schedule_taken"
	TooManySchedules   Code = "too_many_schedules"
	TooManyRemovals    Code = "too_many_removals"
	BatchNotFound      Code = "batch_not_found"
	BatchFinished      Code = "batch_finished"
	BatchDuplicate     Code = "batch_duplicate"
	NoBatchHeader      Code = "no_batch_header"
	TooManyBatches     Code = "too_many_batches"
	FinalQueueNotFound Code = "final_queue_not_found"
	ThrottleNotFound   Code = "throttle_not_found"
	NeedsFinalize      Code = "needs_finalize"
	BatchIncomplete    Code = "batch_incomplete"
	SettingsDiffer     Code = "settings_differ"
	RemovalFailed      Code = "removal_failed"
	RemovalCancelled   Code = "removal_cancelled"
)

func (c Code) Error() string { return string(c) }

// Error is the refusal of a request.
type Error struct {
	// Status is the HTTP status.
	Status int
	// Code is empty if the response did not come from the broker.
	Code    Code
	Message string
}

func (e *Error) Error() string { return fmt.Sprintf("manage: %s (HTTP %d)", e.Message, e.Status) }

// Is matches the code, and [tanda.ErrOutcomeUnknown] if a node lost its leader during the request.
func (e *Error) Is(target error) bool {
	return target == e.Code || target == tanda.ErrOutcomeUnknown && e.Code == "outcome_unknown"
}

// Retryable reports whether the status describes a temporary condition.
func (e *Error) Retryable() bool {
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable || isGatewayError(e)
}

// isGatewayError reports whether a proxy got no answer from a node, which may have had the request.
func isGatewayError(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && (refusal.Status == http.StatusBadGateway || refusal.Status == http.StatusGatewayTimeout)
}

func decodeError(status int, body []byte) error {
	code, message := link.DecodeRefusal(body)
	return &Error{status, Code(code), message}
}

// isUnserved reports whether a node has refused a request that another node may serve.
func isUnserved(err error) bool {
	refusal, ok := errors.AsType[*Error](err)
	return ok && slices.Contains([]Code{"no_quorum", "no_leader", "catching_up", "starting"}, refusal.Code)
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", tanda.ErrInvalid, fmt.Sprintf(format, args...))
}
