package main

import (
	"context"
	"errors"

	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

func handleOf(a object) jobs.TrackingID { return jobs.TrackingID(a.string("handle")) }

var jobsReportCommands = map[string]command{
	"jobs.handle_of": func(_ context.Context, a object) (object, error) {
		d := jobsOf(a).definition(a.string("name"))
		return object{"handle": d.TrackingID(a.string("idempotency_key"), a.string("tenant"))}, nil
	},
	"jobs.status": func(ctx context.Context, a object) (object, error) {
		state, err := jobsOf(a).client.Status(ctx, handleOf(a))
		return object{"state": state}, err
	},
	"jobs.inspect": func(ctx context.Context, a object) (object, error) {
		report, err := jobsOf(a).client.Inspect(ctx, handleOf(a))
		return jobReport(report), err
	},
	"jobs.watch": func(ctx context.Context, a object) (object, error) {
		for report, err := range jobsOf(a).client.Watch(ctx, handleOf(a)) {
			if err != nil {
				return nil, err
			}
			emit(object{"event": "report", "watch": a["watch"], "report": jobReport(report)})
		}
		return nil, nil
	},
	"jobs.wait": withTimeout(func(ctx context.Context, a object) (object, error) {
		state, err := jobsOf(a).client.Wait(ctx, handleOf(a))
		return object{"state": state}, err
	}),
	"jobs.result": withTimeout(func(ctx context.Context, a object) (object, error) {
		h := jobsOf(a)
		if d, ok := definitionOf[typedArgs](h, a.string("name")); ok {
			result, err := d.Returns[typedArgs]().Result(ctx, h.client, handleOf(a))
			return object{"result": result.object()}, err
		}
		result, err := h.client.Result[any](ctx, handleOf(a))
		return object{"result": result}, err
	}),
	"jobs.cancel": func(ctx context.Context, a object) (object, error) {
		opts := manage.CancelOptions{Force: a.bool("force"), ForgetKey: a.bool("forget_key")}
		cancelled, err := jobsOf(a).client.CancelWith(ctx, handleOf(a), opts)
		return object{"cancelled": cancelled}, err
	},
}

func withTimeout(wait command) command {
	return func(ctx context.Context, a object) (object, error) {
		ctx, cancel := context.WithTimeout(ctx, a.ms("timeout_ms"))
		defer cancel()
		result, err := wait(ctx, a)
		if errors.Is(err, context.DeadlineExceeded) {
			return object{"timed_out": true}, nil
		}
		return result, err
	}
}

func jobReport(r jobs.Report) object {
	return object{
		"state": r.State, "progress": r.Progress, "parts": r.Parts, "result": r.Result,
		"error": nullable(r.Error),
	}
}
