package fila

import (
	"errors"
	"fmt"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// Code is an error code of the protocol. Test for one with errors.Is(err, fila.QueueNotFound).
type Code uint8

// The error codes.
const (
	QueueNotFound Code = iota + 1
	MessageNotFound
	QueueAlreadyExists
	LuaCompilationError
	StorageError
	NotADLQ
	ParentQueueNotFound
	InvalidConfigValue
	ChannelFull
	Unauthorized
	Forbidden
	NotLeader
	UnsupportedVersion
	InvalidFrame
	APIKeyNotFound
	NodeNotReady
	CreditExhausted
	ThrottleConflict
	ScriptError
	ScriptTimeout
	OrderingKeyMissing
	ReservedQueueName
	InvalidThrottle
	ThrottleNotFound
	AuthStateStale
	ImmutableSetting
	NodeNotFound
	InternalError Code = 0xFF
)

var codeTexts = map[Code]string{
	QueueNotFound:       "queue not found",
	MessageNotFound:     "message not found, or its lease has ended",
	QueueAlreadyExists:  "queue already exists",
	LuaCompilationError: "script does not compile",
	StorageError:        "storage error",
	NotADLQ:             "not a dead-letter queue",
	ParentQueueNotFound: "parent queue not found",
	InvalidConfigValue:  "invalid or missing configuration value",
	ChannelFull:         "broker overloaded, or queue full",
	Unauthorized:        "API key or token missing or invalid",
	Forbidden:           "API key or token lacks the permission",
	NotLeader:           "node does not lead the queue",
	UnsupportedVersion:  "unsupported protocol version",
	InvalidFrame:        "invalid frame",
	APIKeyNotFound:      "API key not found",
	NodeNotReady:        "node has no leader",
	CreditExhausted:     "credit exhausted",
	ThrottleConflict:    "throttle already declared with another key",
	ScriptError:         "script failed",
	ScriptTimeout:       "script timed out",
	OrderingKeyMissing:  "message lacks the ordering key",
	ReservedQueueName:   "queue name is reserved",
	InvalidThrottle:     "invalid throttle",
	ThrottleNotFound:    "throttle not found",
	AuthStateStale:      "node cannot confirm its API keys",
	ImmutableSetting:    "setting is fixed at creation",
	NodeNotFound:        "node not found",
	InternalError:       "internal error of the broker",
}

func (c Code) Error() string {
	if text, ok := codeTexts[c]; ok {
		return text
	}
	return fmt.Sprintf("error code %d", uint8(c))
}

// Retryable reports whether the code describes a temporary condition.
func (c Code) Retryable() bool {
	switch c {
	case ChannelFull, NotLeader, NodeNotReady, ScriptTimeout, StorageError, AuthStateStale:
		return true
	}
	return false
}

// err converts the status of a result, in which 0 is success.
func (c Code) err() error {
	if c == 0 {
		return nil
	}
	return &Error{Code: c}
}

// Error is the broker's refusal of a request or of one message.
type Error struct {
	Code    Code
	Message string
	// Metadata has every key that the broker sent, such as leader_addr or retry_after_ms.
	Metadata map[string]string
}

func (e *Error) Error() string {
	if e.Message == "" {
		return "fila: " + e.Code.Error()
	}
	return fmt.Sprintf("fila: %v: %s", e.Code, e.Message)
}

// Unwrap returns the code.
func (e *Error) Unwrap() error { return e.Code }

// Is matches [tanda.ErrOutcomeUnknown] if a node lost its leader during the request.
func (e *Error) Is(target error) bool {
	return target == tanda.ErrOutcomeUnknown && e.Metadata["outcome"] == "unknown"
}

// explainMissingQueue adds the queue's name and the remedy, which the broker's refusal lacks.
func explainMissingQueue(err error, queue string) error {
	if !errors.Is(err, QueueNotFound) {
		return err
	}
	text := fmt.Sprintf("%q does not exist; create it with manage.Client.EnsureQueue, "+
		"or check its name and the virtual host", queue)
	refusal := &Error{Code: QueueNotFound, Message: text}
	if original, ok := errors.AsType[*Error](err); ok {
		refusal.Metadata = original.Metadata
	}
	if errors.Is(err, tanda.ErrOutcomeUnknown) {
		return link.Unknown(refusal)
	}
	return refusal
}

// explainRefusal adds what the broker's refusal of m lacks.
func explainRefusal(err error, m Message) error {
	refusal, ok := err.(*Error)
	if !ok || refusal.Code != InvalidFrame {
		return explainMissingQueue(err, m.Queue)
	}
	// The broker has one code for these causes.
	explained := *refusal
	explained.Message = fmt.Sprintf("the payload has %d bytes; check that it is within the broker's "+
		"limits.max_message, and that the headers are valid", len(m.Payload))
	if refusal.Message != "" {
		explained.Message = refusal.Message + "; " + explained.Message
	}
	return &explained
}

func invalidReply(err error) error {
	return link.Unknown(&Error{Code: InvalidFrame, Message: "cannot read the reply: " + err.Error()})
}
