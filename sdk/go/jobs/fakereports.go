package jobs

import (
	"context"
	"iter"
	"net/http"
	"reflect"

	"tanda.invalid/tanda/manage"
)

// fakeReports is the [reportStore] of a [Fake].
type fakeReports struct{ *Fake }

func (f fakeReports) read(_ context.Context, job trackedJob) (Report, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.report(job), nil
}

func (f fakeReports) watch(ctx context.Context, job trackedJob) iter.Seq2[Report, error] {
	return func(yield func(Report, error) bool) {
		report, err := f.read(ctx, job)
		for err == nil && yield(report, nil) {
			report, err = f.awaitChange(ctx, job, report)
		}
	}
}

func (f fakeReports) awaitChange(
	ctx context.Context, job trackedJob, previous Report,
) (Report, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for reflect.DeepEqual(f.report(job), previous) {
		if err := f.changed.Wait(ctx, &f.mu); err != nil {
			return Report{}, err
		}
	}
	return f.report(job), nil
}

// report needs the lock.
func (f fakeReports) report(job trackedJob) Report {
	if found := f.keyed[TrackingID(job.handle())]; found != nil {
		return found.report()
	}
	return Report{State: Unknown}
}

func (f fakeReports) cancel(
	_ context.Context, job trackedJob, opts manage.CancelOptions,
) (bool, error) {
	defer f.change()()
	found := f.keyed[TrackingID(job.handle())]
	if found == nil {
		return false, nil
	} else if found.state == Running && !opts.Force {
		return false, &manage.Error{
			Status: http.StatusConflict, Code: manage.MessageLeased,
			Message: "the job is running; use ForceCancel",
		}
	}
	found.hasFreedKey = found.hasFreedKey || opts.ForgetKey
	return found.cancel(), nil
}
