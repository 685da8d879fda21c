package jobs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// fakeBatch is a batch of a [Fake]. Its counts follow from the states of its jobs.
type fakeBatch struct {
	id                            manage.JobBatchID
	jobs                          []*fakeJob
	final                         *fakeJob
	always, isClosed, isCancelled bool
}

func (f *Fake) sendBatch(_ context.Context, b batch) error {
	defer f.change()()
	known := f.batches[b.id]
	isRepeated := len(b.jobs) > 0 &&
		!slices.ContainsFunc(b.jobs, func(m fila.Message) bool { return f.original(m) == nil })
	if known == nil || known.hasEnded() && !isRepeated {
		known = &fakeBatch{id: b.id}
	}
	err := f.addToBatch(known, b)
	if known.isCancelled {
		known.cancel()
		return b.cancelled()
	}
	return err
}

// addToBatch needs the lock.
func (f *Fake) addToBatch(known *fakeBatch, b batch) (err error) {
	f.batches[b.id] = known
	for _, m := range b.jobs {
		if original := f.original(m); original == nil {
			job := f.record(m)
			known.jobs, f.pending = append(known.jobs, job), append(f.pending, job)
		} else if original.state != Completed && !slices.Contains(known.jobs, original) {
			text := fmt.Sprintf("the job with the key %q is a duplicate of one outside the batch "+
				"that has not completed; use another key", m.IdempotencyKey)
			err = &manage.Error{
				Status: http.StatusConflict, Code: manage.BatchDuplicate, Message: text,
			}
		}
	}
	known.isClosed = known.isClosed || err == nil
	if err == nil && !known.isCancelled && b.final != nil && known.final == nil {
		known.final, known.always = f.record(*b.final), b.always
		f.finals = append(f.finals, known)
	}
	return err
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
	defer f.change()()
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
	case !b.isClosed:
		counts.State = "open"
	case counts.Pending > 0:
		counts.State = "closed"
	case b.final != nil && !b.always && counts.Completed < counts.Total:
		counts.State = "failed"
	}
	return counts
}

// hasEnded reports whether a new job starts another batch of the name.
func (b *fakeBatch) hasEnded() bool {
	return b.isClosed && !b.isCancelled && b.counts().Pending == 0
}

// report returns the report of the parent that has continued with this batch.
func (b *fakeBatch) report() Report {
	counts := b.counts()
	report := Report{State: Running}
	failed := slices.IndexFunc(b.jobs, func(job *fakeJob) bool { return job.state == Failed })
	switch {
	case b.isCancelled:
		report.State = Cancelled
	case failed >= 0:
		report.State, report.Error = Failed, b.jobs[failed].failure
	case counts.Pending == 0:
		report = b.final.report()
	}
	report.Parts = cmp.Or(report.Parts, &PartCounts{
		Total: counts.Total, Pending: counts.Pending, Completed: counts.Completed,
		Failed: counts.Failed, Removed: counts.Removed,
	})
	return report
}

func (b *fakeBatch) cancel() bool {
	jobs := b.jobs
	if b.final != nil {
		jobs = append(slices.Clip(jobs), b.final)
	}
	hasEffect := len(jobs) == 0
	for _, job := range jobs {
		if job.cancel() {
			job.hasFreedKey, hasEffect = true, true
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
