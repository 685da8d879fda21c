package firemq

import (
	"encoding/json"
	"sync/atomic"

	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
)

// Delivery is a received message. Settle it once, with Ack, Requeue or Reject. These methods do
// not block, because the broker does not answer them.
type Delivery struct {
	Exchange, Key string
	Body          []byte
	Headers       Table
	Properties
	// Redelivered means that a consumer may have received the message before.
	Redelivered bool
	// Remaining is set by [Client.Get], and counts the messages that are still ready.
	Remaining uint64

	session *session
	tag     uint64
	inbox   *link.Inbox[*Delivery] // Nil after Get.
	settled atomic.Bool
}

func newDelivery(s *session, e *event, body []byte) *Delivery {
	return &Delivery{
		Exchange: e.Exchange, Key: e.Key, Body: body, Headers: e.Headers, Properties: e.Properties,
		Redelivered: e.Redelivered, Remaining: e.Remaining, session: s, tag: e.Tag,
	}
}

// Text returns the body as a string.
func (d *Delivery) Text() string { return string(d.Body) }

// JSON decodes the body into v.
func (d *Delivery) JSON(v any) error { return json.Unmarshal(d.Body, v) }

// Ack removes the message from its queue.
func (d *Delivery) Ack() error { return d.settle(firewire.Ack, false) }

// Requeue nacks the message, so that the broker delivers it again.
func (d *Delivery) Requeue() error { return d.settle(firewire.Nack, true) }

// Reject nacks the message, so that the broker dead-letters it, or drops it if the queue has no
// dead-letter exchange.
func (d *Delivery) Reject() error { return d.settle(firewire.Nack, false) }

func (d *Delivery) settle(op firewire.Op, requeue bool) error {
	if d.settled.Swap(true) {
		return ErrSettled
	}
	err := d.session.send(op, &settlement{Tag: d.tag, Requeue: requeue})
	switch {
	case err == errUnsent:
		err = ErrStaleDelivery
		fallthrough
	case err != nil:
		d.settled.Store(false)
	case d.inbox != nil:
		d.inbox.Release()
	}
	return err
}
