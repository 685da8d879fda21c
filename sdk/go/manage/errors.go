package manage

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"

	"tanda.invalid/tanda"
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
	TooManySchedules   Code = "too_many_schedules"
	TooManyRemovals    Code = "too_many_removals"
	BatchNotFound      Code = "batch_not_found"
	BatchFinished      Code = "batch_finished"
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
	return e.Status == http.StatusTooManyRequests || e.Status == http.StatusServiceUnavailable
}

// decodeError reads Tanda's format, in which "error" is an object, or RabbitMQ's.
func decodeError(status int, body []byte) error {
	var outer struct {
		Error  json.RawMessage
		Reason string
	}
	var inner struct{ Code, Message, Hint string }
	if json.Unmarshal(body, &outer) != nil ||
		json.Unmarshal(outer.Error, &inner) != nil && json.Unmarshal(outer.Error, &inner.Code) != nil {
		return &Error{Status: status, Message: "the response is not a broker's; check the URL"}
	}
	message := cmp.Or(inner.Message, outer.Reason, inner.Code)
	if inner.Hint != "" {
		message += "; " + inner.Hint
	}
	return &Error{status, Code(inner.Code), message}
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", tanda.ErrInvalid, fmt.Sprintf(format, args...))
}
