package jobs

import (
	"cmp"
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
	// Error says why the job has failed. It is "" for a waiting job.
	Error string
	// Message has the job's attempts and times.
	Message manage.Message

	_ struct{}
}

func list[Args any](
	ctx context.Context, c *Client, p *policy, state State, limit int,
) (found []Listed[Args], _ error) {
	if limit < 1 {
		return nil, invalid("the limit is %d, but must be positive", limit)
	}
	for _, name := range p.names() {
		for m, err := range c.backend.list(ctx, p.queue, name, state) {
			if err != nil {
				return nil, unlessGone(err)
			}
			if state == Waiting && stateInQueue(&m.Message) != Waiting {
				continue
			}
			if found = append(found, newListed[Args](p, m, state)); len(found) == limit {
				return found, nil
			}
		}
	}
	return found, nil
}

func newListed[Args any](p *policy, m manage.PeekedMessage, state State) Listed[Args] {
	job := Listed[Args]{ID: m.ID, Tenant: m.FairnessKey, Message: m.Message}
	if state == Failed {
		job.Error = errorOf(&m.Message)
	}
	if m.Truncated {
		job.ArgsErr = fmt.Errorf("a list omits arguments above %d bytes", maxListedPayload)
	} else {
		job.ArgsErr = decode(p, m.Payload, &job.Args)
	}
	return job
}

// errorOf returns the handler's error, or a reason such as "expired".
func errorOf(m *manage.Message) string {
	if m.DeadLetter == nil {
		return ""
	}
	return cmp.Or(m.DeadLetter.Error, m.DeadLetter.Reason)
}
