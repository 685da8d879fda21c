package main

import (
	"context"
	"errors"
	"math"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
)

// jobRun is a handler that waits for jobs.finish.
type jobRun struct {
	*jobs.Run
	ctx      context.Context
	handle   *jobsHandle
	finished chan object
}

type driverArgs interface{ object() object }

var jobRunCommands = map[string]command{
	"jobs.finish": func(_ context.Context, a object) (object, error) {
		lookup[*jobRun](a, "run").finished <- a
		return nil, nil
	},
	"jobs.progress": func(_ context.Context, a object) (object, error) {
		return nil, lookup[*jobRun](a, "run").Progress(a["value"])
	},
	"jobs.part_results": func(_ context.Context, a object) (object, error) {
		run, results := lookup[*jobRun](a, "run"), []any{}
		parts := run.handle.definition(a.string("name")).Returns[any]()
		for result, err := range run.PartResults(run.ctx, parts) {
			if err != nil {
				return nil, err
			}
			results = append(results, result)
		}
		return object{"results": results}, nil
	},
}

// addHandler registers the handler of the named definition. a has the worker's options.
func addHandler(worker *jobs.Worker, name string, a object) {
	h := jobsOf(a)
	_, returns := h.returning.Load(name)
	switch stored, _ := h.definitions.Load(name); d := stored.(type) {
	case *jobs.Definition[jobs.DeadLetter]:
		d.Handle(worker, func(ctx context.Context, job *jobs.Job[jobs.DeadLetter]) error {
			_, err := awaitFinish(ctx, &job.Run, job.Args, a)
			return err
		})
	case *jobs.Definition[typedArgs]:
		handle(worker, d, returns, a, func(args typedArgs, _ any) typedArgs { return args })
	case *jobs.Definition[jobArgs]:
		handle(worker, d, returns, a, func(_ jobArgs, chosen any) any { return chosen })
	}
}

func handle[Args driverArgs, R any](
	worker *jobs.Worker, d *jobs.Definition[Args], returns bool, a object, result func(Args, any) R,
) {
	handler := func(ctx context.Context, job *jobs.Job[Args]) (R, error) {
		chosen, err := awaitFinish(ctx, &job.Run, job.Args.object(), a)
		return result(job.Args, chosen), err
	}
	if returns {
		d.Returns[R]().Handle(worker, handler)
		return
	}
	d.Handle(worker, func(ctx context.Context, job *jobs.Job[Args]) error {
		_, err := handler(ctx, job)
		return err
	})
}

func awaitFinish(ctx context.Context, job *jobs.Run, args any, a object) (any, error) {
	if a.bool("ignore_cancel") {
		ctx = context.WithoutCancel(ctx)
	}
	run := &jobRun{job, ctx, jobsOf(a), make(chan object, 1)}
	emit(object{
		"event": "run", "worker": a["worker"], "run": number(run), "name": job.Name,
		"args": args, "tenant": job.Tenant, "attempt": job.Attempt, "is_last": job.IsLast,
		"middleware": ctx.Value(lettersKey{}), "batch": finishedBatch(job.Batch),
	})
	select {
	case finish := <-run.finished:
		return run.finish(finish)
	case <-ctx.Done():
		return nil, nil
	}
}

func (r *jobRun) finish(a object) (any, error) {
	if child := a.object("child"); child != nil {
		if _, err := r.handle.send(r.ctx, child); err != nil {
			return nil, err
		}
	}
	if batch := a.object("send_batch"); batch != nil {
		if err := r.handle.sendBatch(r.ctx, batch); err != nil {
			return nil, err
		}
	}
	switch next := a.object("continuation"); {
	case a["error"] != nil && a.bool("permanent"):
		return nil, fila.Permanent(errors.New(a.string("error")))
	case a["error"] != nil:
		return nil, errors.New(a.string("error"))
	case next != nil:
		parts := each(next.objects("parts"), r.handle.entry)
		return nil, r.ContinueWith(parts, r.handle.entry(next.object("then")))
	case a.bool("unencodable"):
		return math.NaN(), nil
	}
	return a["result"], nil
}
