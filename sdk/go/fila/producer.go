package fila

import (
	"context"
	"fmt"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

// partBytes keeps each request of a batch within the lowest limit that a broker can have, 64 KiB.
// The connection merges the requests up to the actual limit.
const partBytes = 63 << 10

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
}

// ID is a message's UUID.
type ID [16]byte

func (id ID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:])
}

// Receipt confirms that the broker has stored a message.
type Receipt struct {
	ID ID
	// Duplicate means that the queue already had the message. ID is then that of the original.
	Duplicate bool
}

// Result is the outcome of one message of a batch.
type Result struct {
	Receipt
	Err error
}

// Producer enqueues messages.
type Producer struct{ client *Client }

// Enqueue returns once the broker has stored m.
func (p Producer) Enqueue(ctx context.Context, m Message) (receipt Receipt, err error) {
	r := p.request(&m)
	if err = addMessage(r, &m); err == nil {
		err = p.client.requests.call(ctx, r, &receipt)
	}
	return receipt, err
}

// EnqueueAsync is Enqueue without the wait for the broker. It blocks while [Options.MaxInFlight]
// requests are unanswered or there is no connection; ctx limits only that. Messages that one
// goroutine sends to a queue keep their order, unless one is retried.
func (p Producer) EnqueueAsync(ctx context.Context, m Message) (*PendingEnqueue, error) {
	r := p.request(&m)
	if err := addMessage(r, &m); err != nil {
		return nil, err
	}
	if err := p.client.requests.submit(ctx, r); err != nil {
		return nil, err
	}
	return (*PendingEnqueue)(r), nil
}

// EnqueueBatch enqueues messages, which may have different queues, and returns their results in
// the same order. Each message succeeds or fails separately.
func (p Producer) EnqueueBatch(ctx context.Context, messages []Message) []Result {
	type part struct {
		*request
		indexes []int
		refused error
	}
	results := make([]Result, len(messages))
	var parts []*part
	var last *part
	for i := range messages {
		m := &messages[i]
		r := p.request(m)
		if results[i].Err = addMessage(r, m); results[i].Err != nil {
			continue
		}
		if last == nil || last.repeatable != r.repeatable || last.items == batchItems ||
			len(last.body)+len(r.body) > partBytes {
			// All parts take the same route, which keeps them in order.
			r.queue, r.abandoned = messages[0].Queue, ctx.Done()
			last = &part{request: r}
			parts = append(parts, last)
		} else {
			last.body = append(last.body, r.body...)
			last.items++
		}
		last.indexes = append(last.indexes, i)
	}
	var refused error
	for _, part := range parts {
		if refused == nil {
			refused = p.client.requests.submit(ctx, part.request)
		}
		part.refused = refused
	}
	for _, part := range parts {
		for item, i := range part.indexes {
			if results[i].Err = part.refused; part.refused == nil {
				results[i].Err = part.waitItem(ctx, item, &results[i].Receipt)
			}
		}
	}
	return results
}

func (p Producer) request(m *Message) *request {
	body := make([]byte, 0, len(m.Queue)+len(m.Payload)+16)
	repeatable := p.client.resend && m.IdempotencyKey != ""
	return &request{op: filawire.Enqueue, queue: m.Queue, body: body, repeatable: repeatable}
}

func addMessage(r *request, m *Message) error {
	if len(m.Payload) > link.MaxMessage {
		return fmt.Errorf("%w: the payload has %d bytes, above the limit of %d",
			tanda.ErrInvalid, len(m.Payload), link.MaxMessage)
	}
	return r.add(*m)
}

// PendingEnqueue is the future result of [Producer.EnqueueAsync].
type PendingEnqueue request

// Done returns a channel that is closed once Wait no longer blocks.
func (p *PendingEnqueue) Done() <-chan struct{} { return p.done }

// Wait returns the result.
func (p *PendingEnqueue) Wait(ctx context.Context) (receipt Receipt, err error) {
	err = (*request)(p).wait(ctx, &receipt)
	return receipt, err
}
