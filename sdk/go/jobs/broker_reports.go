package jobs

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// brokerReports is the [reportStore] of a broker.
type brokerReports struct{ *broker }

func (b brokerReports) read(ctx context.Context, job trackedJob) (report Report, err error) {
	path := []string{"reports", job.handle()}
	err = callRoute(ctx, b.api, http.MethodGet, path, nil, nil, &report)
	if lacksReports(err) {
		return messageLookup(b).read(ctx, job)
	}
	return report, err
}

func (b brokerReports) cancel(
	ctx context.Context, job trackedJob, opts manage.CancelOptions,
) (bool, error) {
	var reply struct{ Cancelled bool }
	path := []string{"reports", job.handle(), "cancel"}
	query := url.Values{
		"force":      {strconv.FormatBool(opts.Force)},
		"forget_key": {strconv.FormatBool(opts.ForgetKey)},
	}
	err := callRoute(ctx, b.api, http.MethodPost, path, query, nil, &reply)
	if lacksReports(err) {
		return messageLookup(b).cancel(ctx, job, opts)
	}
	return reply.Cancelled, err
}

// watch polls while the broker or a proxy refuses watches. If the reason also applies to a plain
// request, such as a missing grant, that request reports it.
func (b brokerReports) watch(ctx context.Context, job trackedJob) iter.Seq2[Report, error] {
	return func(yield func(Report, error) bool) {
		for failures := 0; ; failures++ {
			err := b.watches.follow(ctx, job, func(pushed Report) bool {
				failures = 0
				return yield(pushed, nil)
			})
			if err == nil {
				return
			}
			var polled Report
			if _, isRefused := errors.AsType[*manage.Error](err); isRefused {
				polled, err = b.read(ctx, job)
			}
			delay := link.Backoff(20*time.Millisecond, time.Second, failures)
			if !yield(polled, err) || link.Sleep(ctx, delay) != nil {
				return
			}
		}
	}
}
