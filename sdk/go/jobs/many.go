package jobs

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"tanda.invalid/tanda/fila"
)

const windowJobs = 256

// Entry is a job for [Client.SendMany] or [Run.ContinueWith]. [Definition.Entry] creates it.
type Entry struct {
	message func(context.Context) (fila.Message, error)
}

// Entry returns the arguments of [Definition.Send] for a later call, which reports their errors.
func (d *Definition[Args]) Entry(args Args, options ...SendOption) Entry {
	return Entry{func(ctx context.Context) (fila.Message, error) {
		return d.Message(ctx, args, options...)
	}}
}

func (e Entry) send(ctx context.Context, client *Client) (Receipt, error) {
	m, err := e.message(ctx)
	if err != nil {
		return Receipt{}, err
	}
	return client.send(ctx, m, "")
}

// Result is the outcome of one job of [Client.SendMany].
type Result struct {
	Receipt
	// Err is nil if the job is stored.
	Err error
}

// SendMany sends the jobs in windows of 256, and returns their results in order. It stops after the
// first window in which a send fails, and also returns the first error. The jobs beyond the end of
// the results were not sent. The middleware runs concurrently for the jobs of a window.
func (c *Client) SendMany(ctx context.Context, entries ...Entry) ([]Result, error) {
	if i := slices.IndexFunc(entries, func(it Entry) bool { return it.message == nil }); i >= 0 {
		return nil, invalid("job %d is empty; use Definition.Entry", i)
	}
	results := make([]Result, len(entries))
	for start := 0; start < len(entries); start += windowJobs {
		end := min(start+windowJobs, len(entries))
		var sends sync.WaitGroup
		for i := start; i < end; i++ {
			sends.Go(func() { results[i].Receipt, results[i].Err = entries[i].send(ctx, c) })
			if c.broker == nil {
				sends.Wait() // A test can then rely on the order of a fake's jobs.
			}
		}
		sends.Wait()
		for i := start; i < end; i++ {
			if err := results[i].Err; err != nil {
				return results[:end], fmt.Errorf("job %d: %w", i, err)
			}
		}
	}
	return results, nil
}
