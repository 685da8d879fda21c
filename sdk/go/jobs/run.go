package jobs

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/jsontype"
	"tanda.invalid/tanda/internal/link"
)

const maxProgressBytes = 1 << 10

// Job is one run of a job, with its arguments.
type Job[Args any] struct {
	Args Args
	Run
}

// Run describes one run of a job.
type Run struct {
	// Name is the definition's current name, even if the job was sent with a former one.
	Name, Tenant string
	// Attempt is 1 for the first run. IsLast means that no retry follows a failure.
	Attempt int
	IsLast  bool
	// Batch is the batch whose final job this is, or nil.
	Batch *FinishedBatch
	// Delivery has the job's ID and headers.
	Delivery *fila.Delivery

	store runStore // Nil in a value that a test has built.
}

// runStore has the operations of a broker or of a [Fake] that need a job's lease.
type runStore interface {
	setProgress(d *fila.Delivery, json []byte)
	// setResult takes effect with the ack.
	setResult(d *fila.Delivery, result storedResult)
	// continueWith gives the batch its name.
	continueWith(ctx context.Context, d *fila.Delivery, b batch) error
	partResults(ctx context.Context, d *fila.Delivery, from int) (resultPage, error)
}

type resultPage struct {
	Results []storedResult
	Next    *int
}

// Progress sets the progress in a tracked job's [Report], and has no effect on another job. It does
// not block: the worker sends the latest value, at most ten times a second. It fails only if the
// value cannot be encoded or exceeds 1 KiB of JSON.
func (r *Run) Progress(value any) error {
	text, err := jsontype.Marshal(value)
	if err != nil {
		return link.Invalid(fmt.Errorf("the progress: %w", err))
	} else if len(text) > maxProgressBytes {
		return invalid("the progress has %d bytes of JSON, above the limit of %d; report less",
			len(text), maxProgressBytes)
	}
	if r.isTracked() {
		r.store.setProgress(r.Delivery, text)
	}
	return nil
}

// ContinueWith returns a value for the handler to return as its error. The worker sends the parts,
// and completes this job. The final job, then, runs once all parts have completed, and its result
// becomes that of this job. A final job may continue in turn, but a part may not.
//
// The parts need one queue. All of the jobs have this job's tenant, and none can use
// [IdempotencyKey], [Track] or [Batch]. The final job cannot use [Delay]. A mistake fails this job
// permanently.
func (r *Run) ContinueWith(parts []Entry, then Entry) error { return &continuation{parts, then} }

// PartResults iterates over the results of a continuation's parts, in their order, for its final
// job. An error is the last item, and matches [ErrNoResult] if a part has no result.
func (r *Run) PartResults[Args, R any](
	ctx context.Context, parts *ResultDefinition[Args, R],
) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		for from := new(0); from != nil; {
			page, err := r.resultPage(ctx, *from)
			if err != nil {
				yield(*new(R), fmt.Errorf("reading the results of %q: %w", parts.name, err))
				return
			}
			for i, stored := range page.Results {
				result, err := stored.decode[R]()
				if err != nil {
					err = fmt.Errorf("part %d: %w", *from+i, err)
				}
				if !yield(result, err) || err != nil {
					return
				}
			}
			from = page.Next
		}
	}
}

func (r *Run) resultPage(ctx context.Context, from int) (resultPage, error) {
	if r.store == nil || r.Batch == nil {
		return resultPage{}, invalid("the job %q is no final job; use ContinueWith", r.Name)
	}
	return r.store.partResults(ctx, r.Delivery, from)
}

func (r *Run) isTracked() bool { return r.store != nil && r.Delivery.Headers[trackHeader] != "" }

// finish sends the continuation that a handler has returned, or keeps its result for the ack.
func (r *Run) finish[R any](ctx context.Context, middleware chain, result R, err error) error {
	if next, ok := errors.AsType[*continuation](err); ok {
		return next.send(ctx, r, middleware)
	} else if err == nil && r.isTracked() {
		r.store.setResult(r.Delivery, encodeResult(result))
	}
	return err
}
