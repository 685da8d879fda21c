package jobs

import (
	"context"
	"encoding/json/jsontext"
	"fmt"
	"iter"
	"reflect"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/manage"
)

// Report describes a tracked job. After [Run.ContinueWith], it has the counts of the parts, and
// then the state, progress and result of the final job.
type Report struct {
	State State `json:"state"`
	// ID is that of the job that has the key, or "".
	ID string `json:"id"`
	// Progress is the running attempt's latest value from [Run.Progress], or nil.
	Progress jsontext.Value `json:"progress"`
	// Parts is nil unless the job has a continuation.
	Parts *PartCounts `json:"parts"`
	// Result is nil unless the job has completed and ResultError is "". [Client.Result] decodes it.
	Result jsontext.Value `json:"result"`
	// ResultError says why a completed job has no result to show.
	ResultError string `json:"result_error"`
	// Error says why the job has failed.
	Error string `json:"error"`

	_ struct{}
}

// PartCounts counts the parts of a continuation. Total is the sum of the other fields.
type PartCounts struct {
	Total     uint64 `json:"total"`
	Pending   uint64 `json:"pending"`
	Completed uint64 `json:"completed"`
	Failed    uint64 `json:"failed"`
	Removed   uint64 `json:"removed"`

	_ struct{}
}

// reportStore has the reports of a broker or of a [Fake].
type reportStore interface {
	read(ctx context.Context, job trackedJob) (Report, error)
	// watch yields the present report and its changes, until ctx ends. It may repeat a report, and
	// it continues after an error.
	watch(ctx context.Context, job trackedJob) iter.Seq2[Report, error]
	cancel(ctx context.Context, job trackedJob, opts manage.CancelOptions) (bool, error)
}

// Inspect returns a job's present report. The result and the error need the grant consume or track,
// and the other fields also accept an API key with produce. A job that was sent without [Track] has
// only a state, which needs the grant consume.
func (c *Client) Inspect(ctx context.Context, id TrackingID) (Report, error) {
	job, err := id.parse()
	if err != nil {
		return Report{State: Unknown}, err
	}
	report, err := c.backend.reports().read(ctx, job)
	if err != nil {
		return Report{State: Unknown}, err
	}
	return report.withoutNulls(), nil
}

// Status returns the state from [Client.Inspect].
func (c *Client) Status(ctx context.Context, id TrackingID) (State, error) {
	report, err := c.Inspect(ctx, id)
	return report.State, err
}

// Watch iterates over a job's present report and its changes, also through an outage, and ends
// after the final state. A slow loop skips to the latest report. An error is the last item. If ctx
// ends, that error wraps the context's cause, and the job continues.
//
// One connection serves all watches of the client.
func (c *Client) Watch(ctx context.Context, id TrackingID) iter.Seq2[Report, error] {
	return func(yield func(Report, error) bool) {
		if err := c.watch(ctx, id, func(r Report) bool { return yield(r, nil) }); err != nil {
			yield(Report{State: Unknown}, err)
		}
	}
}

// Wait returns the final state from [Client.Watch], which may be [Unknown]. Limit it with
// [context.WithTimeout]. With an error, it returns the last known state.
func (c *Client) Wait(ctx context.Context, id TrackingID) (State, error) {
	report, err := c.lastReport(ctx, id)
	return report.State, err
}

// Cancel removes a job with its continuation, and reports false if nothing was left to cancel. It
// fails with [manage.MessageLeased] while the job runs. It needs the grant consume or track.
func (c *Client) Cancel(ctx context.Context, id TrackingID) (bool, error) {
	return c.CancelWith(ctx, id, manage.CancelOptions{})
}

// ForceCancel is Cancel, but also removes a running job, whose worker then cancels the handler.
func (c *Client) ForceCancel(ctx context.Context, id TrackingID) (bool, error) {
	return c.CancelWith(ctx, id, manage.CancelOptions{Force: true})
}

// CancelWith is Cancel with options. Without ForgetKey, the queue ignores a later job with the same
// idempotency key.
func (c *Client) CancelWith(
	ctx context.Context, id TrackingID, opts manage.CancelOptions,
) (bool, error) {
	job, err := id.parse()
	if err != nil {
		return false, err
	}
	return c.backend.reports().cancel(ctx, job, opts)
}

func (c *Client) lastReport(ctx context.Context, id TrackingID) (Report, error) {
	last := Report{State: Unknown}
	err := c.watch(ctx, id, func(r Report) bool {
		last = r
		return true
	})
	return last, err
}

func (c *Client) watch(ctx context.Context, id TrackingID, yield func(Report) bool) error {
	job, err := id.parse()
	if err != nil {
		return err
	}
	var previous Report
	latest := "the broker has not answered"
	for report, err := range c.backend.reports().watch(ctx, job) {
		switch {
		case err == nil:
			isNew := !reflect.DeepEqual(report, previous)
			if isNew && !yield(report.withoutNulls()) || report.State.isFinal() {
				return nil
			}
			previous, latest = report, "it is still "+string(report.State)
		case ctx.Err() != nil:
		case tanda.Retryable(err):
			latest = "the last request failed: " + err.Error()
		default:
			return err
		}
	}
	return fmt.Errorf("the job has not ended: %w; %s", context.Cause(ctx), latest)
}

// withoutNulls tells an absent value from a null result. The broker's JSON has null for both.
func (r Report) withoutNulls() Report {
	if r.Progress.Kind() == jsontext.KindNull {
		r.Progress = nil
	}
	if r.State != Completed || r.ResultError != "" {
		r.Result = nil
	}
	return r
}
