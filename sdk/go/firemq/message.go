package firemq

import (
	"encoding/json"
	"time"

	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
)

// Message is a message to publish. By default it is persistent and the broker confirms it.
type Message struct {
	// Exchange is empty for the default exchange, which routes to the queue that Key names.
	Exchange, Key string
	Body          []byte
	Headers       Table
	Properties
	// Transient lets the broker keep the message only in memory.
	Transient bool
	// Mandatory fails the publish with [ErrUnroutable] if the message reaches no queue. A confirmed
	// publish to the default exchange is mandatory unless it has AllowUnroutable.
	Mandatory, AllowUnroutable bool
}

// Properties are the standard properties of a message, as in AMQP.
type Properties struct {
	ContentType     string `fire:"content_type"`
	ContentEncoding string `fire:"content_encoding"`
	CorrelationID   string `fire:"correlation_id"`
	ReplyTo         string `fire:"reply_to"`
	// Expiration is the time to live, in whole milliseconds. 0 means no limit.
	Expiration time.Duration `fire:"expiration"`
	MessageID  string        `fire:"message_id"`
	// Timestamp is in whole seconds.
	Timestamp time.Time `fire:"timestamp"`
	Type      string    `fire:"type"`
	// UserID must be empty or the user of the connection.
	UserID   string `fire:"user_id"`
	AppID    string `fire:"app_id"`
	Priority uint8  `fire:"priority"`
}

// Table has headers or arguments. A received value is nil, a bool, int64, uint64 (above the range
// of int64), float64, string, []byte, []any, map[string]any, [time.Time] or [Extension]. A value to
// send may also be any other number, slice or map.
type Table = map[string]any

// Extension is a MessagePack extension value, with the fields Type and Data.
type Extension = firewire.Extension

// Text creates a message with a UTF-8 body.
func Text(exchange, key, text string) Message {
	props := Properties{ContentType: "text/plain; charset=utf-8"}
	return Message{Exchange: exchange, Key: key, Body: []byte(text), Properties: props}
}

// JSON creates a message whose body is the JSON encoding of v.
func JSON(exchange, key string, v any) (Message, error) {
	body, err := json.Marshal(v)
	props := Properties{ContentType: "application/json"}
	return Message{Exchange: exchange, Key: key, Body: body, Properties: props}, link.Invalid(err)
}
