package manage

import (
	"encoding/base64"
	"net/url"
	"strconv"
	"time"
)

// Selector identifies a message of a queue.
type Selector struct {
	by, value, fairnessKey string
	hasFairnessKey         bool
}

// ByID selects a message by the broker's ID, such as receipt.ID.String().
func ByID(id string) Selector { return Selector{by: "id", value: id} }

// ByIdempotencyKey selects a message by the key with which it was sent.
func ByIdempotencyKey(key string) Selector { return Selector{by: "idempotency_key", value: key} }

// ByKeys is ByIdempotencyKey for a queue whose dedup-key also has the fairness key.
func ByKeys(fairnessKey, idempotencyKey string) Selector {
	return Selector{"idempotency_key", idempotencyKey, fairnessKey, true}
}

// ByMessageID selects a message by the property of AMQP and FireMQ.
func ByMessageID(id string) Selector { return Selector{by: "message_id", value: id} }

// ShowOptions configures [Client.ShowWith] and [Client.ReleaseWith].
type ShowOptions struct {
	// PayloadBytes is the most bytes to return of the payload. Nil selects 4 KiB.
	PayloadBytes *int
	// Outcome, for ShowWith and an idempotency key, returns how the job ended instead of [MessageNotFound].
	Outcome bool
}

func (o ShowOptions) query() url.Values {
	query := url.Values{}
	if o.PayloadBytes != nil {
		query.Set("payload_bytes", strconv.Itoa(*o.PayloadBytes))
	}
	if o.Outcome {
		query.Set("outcome", "true")
	}
	return query
}

// CancelOptions configures [Client.CancelWith].
type CancelOptions struct {
	// Force also ends a lease. The worker then cancels the handler.
	Force bool
	// ForgetKey frees the deduplication key, so that the job can be sent again.
	ForgetKey bool
}

func (o CancelOptions) query() url.Values {
	query := url.Values{}
	if o.Force {
		query.Set("force", "true")
	}
	if o.ForgetKey {
		query.Set("forget_key", "true")
	}
	return query
}

// MessageInfo is a message and its history.
type MessageInfo struct {
	ID string
	// Queue is where the message is, which may be the dead-letter queue.
	Queue string
	// Message is nil if only the history remains, as after a cancellation.
	Message *Message
	History History
}

// MessageDetails is a [MessageInfo] with the results of [ShowOptions] and [CancelOptions].
type MessageDetails struct {
	MessageInfo
	// HadLeft means that a cancellation with ForgetKey has found only the key.
	HadLeft bool
	// Outcome is set if [Client.ShowWith] has found the idempotency key of a job that has ended.
	Outcome *Outcome

	_ struct{}
}

// Outcome says how a job ended.
type Outcome struct {
	// Kind is a name such as "completed", "expired" or "cancelled".
	Kind, Reason, Summary string
	At                    time.Time
	// FromDeadLetterQueue means that Reason and At say how the job left the dead-letter queue.
	FromDeadLetterQueue bool `json:"from_dead_letter_queue"`
}

// Message is a message in a queue.
type Message struct {
	// State is a name such as "ready", "delayed" or "leased".
	State string
	// Truncated means that Payload is only the start of the payload; see [ShowOptions].
	Payload     []byte
	Truncated   bool
	Headers     map[string]any
	FairnessKey string `json:"fairness_key"`
	Priority    uint8
	// Attempts counts the failed deliveries.
	Attempts uint32
	// DueAt is zero unless the message is delayed.
	EnqueuedAt, DueAt time.Time
	DeadLetter        *DeadLetter `json:"dead_letter"`
}

// DeadLetter says why a message was last dead-lettered, and from which queue.
type DeadLetter struct{ Reason, Error, Queue string }

// History has a message's events, oldest first.
type History struct {
	// Events before Since may be missing. It is zero if the queue keeps no history.
	Since time.Time
	// Omitted counts the events that later ones have replaced.
	Omitted uint32
	Events  []Event
}

// Event is something that happened to a message. Fields that do not apply are empty.
type Event struct {
	At time.Time
	// Kind is a name such as "nacked" or "dead_lettered".
	Kind    string `json:"event"`
	Attempt uint32
	// Consumer is the consumer's tag, which for Fila is the client's name.
	Consumer, Connection string
	// Error is the consumer's, and Reason says why the message was dead-lettered or dropped.
	Error, Reason string
}

// messageResponse adds the fields whose JSON form differs from that of [MessageDetails].
type messageResponse struct {
	ID, Queue string
	Message   *queuedJSON
	HadLeft   bool `json:"had_left"`
	Outcome   *struct {
		Outcome
		At timestamp `json:"at_ms"`
	}
	History struct {
		Since   timestamp `json:"since_ms"`
		Omitted uint32
		Events  []struct {
			Event
			At timestamp `json:"at_ms"`
		}
	}
}

func (r *messageResponse) info() (info MessageDetails, err error) {
	info.ID, info.Queue, info.HadLeft = r.ID, r.Queue, r.HadLeft
	if o := r.Outcome; o != nil {
		info.Outcome = &o.Outcome
		info.Outcome.At = o.At.time()
	}
	info.History = History{Since: r.History.Since.time(), Omitted: r.History.Omitted}
	for _, e := range r.History.Events {
		e.Event.At = e.At.time()
		info.History.Events = append(info.History.Events, e.Event)
	}
	if r.Message != nil {
		info.Message, err = r.Message.message()
	}
	return info, err
}

// queuedJSON adds the fields whose JSON form differs from that of [Message].
type queuedJSON struct {
	Message
	ID, Payload string
	Encoding    string    `json:"payload_encoding"`
	EnqueuedAt  timestamp `json:"enqueued_at_ms"`
	DueAt       timestamp `json:"due_at_ms"`
}

func (q *queuedJSON) message() (m *Message, err error) {
	m = &q.Message
	m.EnqueuedAt, m.DueAt = q.EnqueuedAt.time(), q.DueAt.time()
	m.Payload, err = decodePayload(q.Payload, q.Encoding)
	return m, err
}

func decodePayload(text, encoding string) ([]byte, error) {
	if encoding == "base64" {
		return base64.StdEncoding.DecodeString(text)
	}
	return []byte(text), nil
}

// timestamp is in Unix milliseconds, or 0 if absent.
type timestamp int64

func (t timestamp) time() time.Time {
	if t == 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(t))
}
