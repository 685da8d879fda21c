package jobs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// ErrBatchCancelled means that [NamedBatch.Cancel] has blocked the name of a batch, so the broker
// has removed its jobs. It fails a handler permanently.
var ErrBatchCancelled = fila.Permanent(errors.New("the batch was cancelled"))

type batch struct {
	id     manage.JobBatchID
	jobs   []fila.Message
	final  *fila.Message
	always bool
}

// NamedBatch is the result of [Definition.Batch].
type NamedBatch struct {
	backend backend
	id      manage.JobBatchID
}

// FinishedBatch says how the jobs of a batch have ended.
type FinishedBatch struct {
	Name                       string
	Completed, Failed, Removed uint64

	_ struct{}
}

// Batch returns the batch name in the definition's queue, without I/O. tenant is "" for none.
func (d *Definition[Args]) Batch(client *Client, name, tenant string) NamedBatch {
	return NamedBatch{client.backend, manage.JobBatchID{Queue: d.queue, FairnessKey: tenant, Name: name}}
}

// Counts returns the state and the counts. They are zero before the first job and after the
// retention.
func (b NamedBatch) Counts(ctx context.Context) (manage.JobBatch, error) {
	return b.backend.batchCounts(ctx, b.id)
}

// Cancel removes the batch's jobs and its final job, whether they wait, run, or are sent later. The
// name stays blocked for the queue's batch-retention. The result is false if the batch was already
// cancelled, or if it and its final job have ended.
func (b NamedBatch) Cancel(ctx context.Context) (bool, error) {
	return b.backend.cancelBatch(ctx, b.id)
}

// finishedBatch returns nil unless the headers are those of a final job.
func finishedBatch(headers map[string]string) *FinishedBatch {
	if _, ok := headers["x-batch-completed"]; !ok {
		return nil
	}
	count := func(name string) uint64 {
		n, _ := strconv.ParseUint(headers["x-batch-"+name], 10, 64)
		return n
	}
	return &FinishedBatch{
		Name: headers["x-batch"], Completed: count("completed"), Failed: count("failed"), Removed: count("removed"),
	}
}

// appendJob lets m share equal headers with the preceding job, because a map takes more memory than
// the rest of a small job.
func appendJob(jobs []fila.Message, m fila.Message) []fila.Message {
	if last := len(jobs) - 1; last >= 0 && maps.Equal(jobs[last].Headers, m.Headers) {
		m.Headers = jobs[last].Headers
	}
	return append(jobs, m)
}

// add appends a job as the middleware leaves it.
func (b *batch) add(ctx context.Context, m fila.Message, middleware chain) error {
	initial := originOf(m)
	return middleware.collect(ctx, m, func(m fila.Message) {
		b.jobs = appendJob(b.jobs, initial.reconcile(m))
	})
}

// setFinal sets the final job as the middleware leaves it. It must follow the other jobs.
func (b *batch) setFinal(ctx context.Context, m fila.Message, middleware chain) error {
	initial := originOf(m)
	return middleware.collect(ctx, m, func(m fila.Message) {
		if len(b.jobs) > 0 && (m.FairnessKey == initial.tenant || m.FairnessKey == "") {
			m.FairnessKey = b.jobs[0].FairnessKey // No middleware has named a tenant.
		}
		b.final = new(initial.reconcile(m))
	})
}

func (b batch) cancelled() error {
	return fmt.Errorf("%w, so no job of %q runs; use another name to start again",
		ErrBatchCancelled, b.id.Name)
}

// adoptTenant gives the batch the tenant that its jobs have after the middleware.
func (b *batch) adoptTenant() error {
	all := b.jobs
	if b.final != nil {
		all = append(all, *b.final)
	}
	for _, m := range all {
		if b.id.FairnessKey = all[0].FairnessKey; m.FairnessKey != b.id.FairnessKey {
			return invalid("the jobs of the batch %q have the tenants %q and %q after the "+
				"middleware; send a batch for each tenant", b.id.Name, b.id.FairnessKey, m.FairnessKey)
		}
	}
	return nil
}
