package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tanda.invalid/tanda/manage"
)

// fakeBatch is a batch of a [Fake]. Its counts follow from the states of its jobs.
type fakeBatch struct {
	id                  manage.JobBatchID
	jobs                []*fakeJob
	final               *fakeJob
	always, isCancelled bool
}

func (f *Fake) sendBatch(_ context.Context, b batch) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.batches[b.id]
	if known == nil || !known.isCancelled && known.counts().Pending == 0 {
		known = &fakeBatch{id: b.id}
		f.batches[b.id] = known
	}
	for _, m := range b.jobs {
		job := f.record(m)
		known.jobs, f.pending = append(known.jobs, job), append(f.pending, job)
	}
	if known.isCancelled {
		known.cancel()
	} else if b.final != nil && known.final == nil {
		known.final, known.always = f.record(*b.final), b.always
		f.finals = append(f.finals, known)
	}
	return nil
}

func (f *Fake) batchCounts(_ context.Context, id manage.JobBatchID) (counts manage.JobBatch, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if known := f.batches[id]; known != nil {
		counts = known.counts()
	}
	return counts, nil
}

func (f *Fake) cancelBatch(_ context.Context, id manage.JobBatchID) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.batches[id] == nil {
		f.batches[id] = &fakeBatch{id: id}
	}
	return f.batches[id].cancel(), nil
}

func (b *fakeBatch) counts() manage.JobBatch {
	count := map[State]uint64{}
	for _, job := range b.jobs {
		count[job.state]++
	}
	counts := manage.JobBatch{
		Name: b.id.Name, FairnessKey: b.id.FairnessKey, State: "finished",
		Total: uint64(len(b.jobs)), Pending: count[Waiting] + count[Running],
		Completed: count[Completed], Failed: count[Failed], Removed: count[Cancelled],
	}
	switch {
	case b.isCancelled:
		counts.State = "cancelled"
	case counts.Pending > 0:
		counts.State = "closed"
	case b.final != nil && !b.always && counts.Completed < counts.Total:
		counts.State = "failed"
	}
	return counts
}

func (b *fakeBatch) cancel() bool {
	jobs := b.jobs
	if b.final != nil {
		jobs = append(slices.Clip(jobs), b.final)
	}
	hasEffect := len(jobs) == 0
	for _, job := range jobs {
		if job.state == Waiting || job.state == Running {
			job.state, hasEffect = Cancelled, true
		}
	}
	changed := hasEffect && !b.isCancelled
	b.isCancelled = b.isCancelled || changed
	return changed
}

// releaseFinalJob gives the final job its headers, if it may run now.
func (b *fakeBatch) releaseFinalJob() bool {
	counts := b.counts()
	if counts.State != "finished" {
		return false
	}
	b.final.Headers = maps.Clone(b.final.Headers)
	maps.Copy(b.final.Headers, map[string]string{
		"x-batch": b.id.Name, "x-batch-queue": b.id.Queue,
		"x-batch-completed": fmt.Sprint(counts.Completed),
		"x-batch-failed":    fmt.Sprint(counts.Failed),
		"x-batch-removed":   fmt.Sprint(counts.Removed),
	})
	return true
}
