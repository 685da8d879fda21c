package jobs

import (
	"context"
	"errors"

	"tanda.invalid/tanda/manage"
)

const upgradeBroker = "upgrade the broker, and run `tanda cluster finalize` in a cluster"

// messageLookup finds a job by its idempotency key, for a broker without reports.
type messageLookup struct{ *broker }

func lacksReports(err error) bool {
	return errors.Is(err, manage.Code("not_found")) || errors.Is(err, manage.NeedsFinalize)
}

func (b messageLookup) read(ctx context.Context, job trackedJob) (Report, error) {
	selector, err := b.selector(ctx, job)
	var found manage.MessageDetails
	if err == nil {
		opts := manage.ShowOptions{Outcome: true, PayloadBytes: new(int)}
		found, err = b.api.ShowWith(ctx, job.queue, selector, opts)
	}
	if err != nil {
		return Report{State: Unknown}, unlessGone(err)
	}
	report := Report{State: stateOf(found, job.queue), ID: found.ID}
	if report.State == Completed {
		report.ResultError = "the broker stores no results; " + upgradeBroker
	} else if report.State == Failed && found.Message != nil {
		report.Error = errorOf(found.Message)
	}
	return report, nil
}

func (b messageLookup) cancel(
	ctx context.Context, job trackedJob, opts manage.CancelOptions,
) (bool, error) {
	selector, err := b.selector(ctx, job)
	if err == nil {
		_, err = b.api.CancelWith(ctx, job.queue, selector, opts)
	}
	return err == nil, unlessGone(err)
}

func (b messageLookup) selector(ctx context.Context, job trackedJob) (manage.Selector, error) {
	settings, err := b.queues.settings(ctx, job.queue)
	if settings.LookupNeedsFairnessKey {
		return manage.ByKeys(job.tenant, job.key), err
	}
	return manage.ByIdempotencyKey(job.key), err
}

func stateOf(found manage.MessageDetails, queue string) State {
	switch {
	case found.Message != nil && found.Queue != queue:
		return Failed
	case found.Message != nil:
		return stateInQueue(found.Message)
	case found.Outcome == nil:
		return Unknown
	}
	switch found.Outcome.Kind {
	case "completed", "delivered":
		return Completed
	case "dead_lettered", "failed", "expired", "dropped":
		return Failed
	case "purged", "cancelled", "replaced":
		return Cancelled
	}
	return Unknown
}
