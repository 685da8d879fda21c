package jobs

import (
	"context"
	"fmt"

	"tanda.invalid/tanda/manage"
)

// With longer payloads, a page could exceed the management client's limit for a response.
const maxListedPayload = 4 << 20

// Listed is a waiting or failed job.
type Listed[Args any] struct {
	ID, Tenant string
	Args       Args
	// ArgsErr says why Args is incomplete, which may also be why the job has failed.
	ArgsErr error
	// Message has the job's attempts and times, and the error of a failed job.
	Message manage.Message

	_ struct{}
}

func list[Args any](
	ctx context.Context, c *Client, p *policy, state State, limit int,
) (found []Listed[Args], _ error) {
	queue, err := queueToList(ctx, c, p.queue, state)
	if err != nil {
		return nil, unlessGone(err)
	} else if limit < 1 {
		return nil, invalid("the limit is %d, but must be positive", limit)
	}
	payloadBytes := maxListedPayload
	for _, name := range p.names() {
		headers := map[string]string{NameHeader: name}
		opts := manage.PeekOptions{Headers: headers, PayloadBytes: &payloadBytes}
		for m, err := range c.broker.api.Peek(ctx, queue, opts) {
			if err != nil {
				return nil, unlessGone(err)
			}
			if state == Waiting && stateInQueue(&m.Message) != Waiting {
				continue
			}
			if found = append(found, newListed[Args](p, m)); len(found) == limit {
				return found, nil
			}
		}
	}
	return found, nil
}

func queueToList(ctx context.Context, c *Client, queue string, state State) (string, error) {
	if c.broker == nil {
		return "", errNoBroker
	} else if state == Waiting {
		return queue, nil
	}
	var deadLetters string
	err := c.broker.queues.require(ctx, queue, func(s manage.JobSettings) error {
		if deadLetters = s.DeadLetterQueue; deadLetters == "" {
			return invalid("the queue %q has no dead-letter queue that this login may read; "+
				"set dead-letter-queue, or add the grant to consume from it", queue)
		}
		return nil
	})
	return deadLetters, err
}

func newListed[Args any](p *policy, m manage.PeekedMessage) Listed[Args] {
	job := Listed[Args]{ID: m.ID, Tenant: m.FairnessKey, Message: m.Message}
	if m.Truncated {
		job.ArgsErr = fmt.Errorf("a list omits arguments above %d bytes", maxListedPayload)
	} else {
		job.ArgsErr = decode(p, m.Payload, &job.Args)
	}
	return job
}
