package jobs

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// maxDepth is how often the broker lets a final job continue in turn.
const maxDepth = 16

var errFakeLeaseLost = &manage.Error{
	Status: http.StatusConflict, Code: "lease_lost", Message: "the job is no longer running",
}

// fakeRuns is the [runStore] of a [Fake].
type fakeRuns struct{ *Fake }

func (f fakeRuns) setProgress(d *fila.Delivery, json []byte) {
	defer f.change()()
	if job := f.running[d]; job != nil {
		job.progress = json
	}
}

func (f fakeRuns) setResult(d *fila.Delivery, result storedResult) {
	defer f.change()()
	if job := f.running[d]; job != nil {
		job.result = result
	}
}

func (f fakeRuns) continueWith(_ context.Context, d *fila.Delivery, next batch) error {
	defer f.change()()
	parent := f.running[d]
	if parent == nil || parent.state != Running {
		return errFakeLeaseLost
	} else if parent.isPart {
		return fila.Permanent(errors.New("a part cannot continue; let the final job continue"))
	} else if parent.depth > maxDepth {
		return fila.Permanent(fmt.Errorf(
			"a final job may continue only %d times; use more parts in each", maxDepth))
	}
	next.id.Name = "tanda:" + parent.id.String()
	next.jobs = next.asParts(next.id.Name)
	next.final.Headers[trackHeader] = next.id.Name + ":final"
	b := &fakeBatch{id: next.id}
	f.addToBatch(b, next)
	for _, part := range b.jobs {
		part.isPart = true
	}
	parent.continuation, b.final.partOf, b.final.depth = b, b, parent.depth+1
	return nil
}

func (f fakeRuns) partResults(
	_ context.Context, d *fila.Delivery, _ int,
) (page resultPage, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	job := f.running[d]
	if job == nil || job.state != Running {
		return page, errFakeLeaseLost
	} else if job.partOf == nil {
		return page, &manage.Error{
			Status: http.StatusNotFound, Code: continuationNotFound,
			Message: "the batch is no continuation; send the job with ContinueWith",
		}
	}
	for _, part := range job.partOf.jobs {
		report := part.report()
		page.Results = append(page.Results, storedResult{report.Result, report.ResultError})
	}
	return page, nil
}
