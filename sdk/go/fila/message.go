package fila

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// The headers that carry a message's priority and TTL, unless [Options] names others.
const (
	PriorityHeader = "tanda-priority"
	TTLHeader      = "tanda-ttl-ms"
)

// Message is a message to enqueue. Only Queue is required. The client copies the message.
type Message struct {
	Queue   string
	Headers map[string]string
	Payload []byte
	// FairnessKey names the tenant, and Weight sets its share of the deliveries. The queue's
	// on_enqueue script overrides both.
	FairnessKey string `wire:"optional"`
	Weight      uint32 `wire:"optional"`
	// Delay is the time before the first delivery.
	Delay time.Duration `wire:"optional"`
	// IdempotencyKey lets the queue recognize a repeated message within its deduplication window.
	IdempotencyKey string `wire:"optional"`

	// A higher Priority is delivered first, and the message expires after TTL. Unless they are 0, they
	// are sent as headers. They need a queue from [tanda.invalid/tanda/manage.Client.EnsureQueue], or
	// one whose priority-header and ttl-header name those headers. Other queues ignore them.
	Priority uint8         `wire:"-"`
	TTL      time.Duration `wire:"-"`
}

// JSON creates a message whose payload is the JSON encoding of v.
func JSON(queue string, v any) (Message, error) {
	payload, err := json.Marshal(v)
	headers := map[string]string{"content-type": "application/json"}
	return Message{Queue: queue, Headers: headers, Payload: payload}, link.Invalid(err)
}

// prepare checks m, and adds the headers for its priority and TTL.
func (m *Message) prepare(opts *Options) error {
	switch {
	case len(m.Payload) > link.MaxMessage:
		return fmt.Errorf("%w: the payload has %d bytes, above the limit of %d",
			tanda.ErrInvalid, len(m.Payload), link.MaxMessage)
	case m.TTL < 0:
		return fmt.Errorf("%w: TTL is %v, but must not be negative", tanda.ErrInvalid, m.TTL)
	}
	if m.Priority > 0 {
		m.setHeader(cmp.Or(opts.PriorityHeader, PriorityHeader), strconv.Itoa(int(m.Priority)))
	}
	if m.TTL > 0 {
		m.setHeader(cmp.Or(opts.TTLHeader, TTLHeader), strconv.FormatInt(link.Milliseconds(m.TTL), 10))
	}
	return nil
}

// setHeader replaces the map, which the application may share between messages.
func (m *Message) setHeader(name, value string) {
	headers := make(map[string]string, len(m.Headers)+1)
	maps.Copy(headers, m.Headers)
	headers[name] = value
	m.Headers = headers
}
