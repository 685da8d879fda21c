package main

import (
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
)

type jobsWorker struct {
	cancel context.CancelFunc
	done   chan struct{}
}

func (w *jobsWorker) stop() {
	w.cancel()
	<-w.done
}

var jobsWorkerCommands = map[string]command{
	"jobs.start": func(ctx context.Context, a object) (object, error) {
		h := jobsOf(a)
		worker := jobs.NewWorker(h.client, &jobs.WorkerOptions{
			Concurrency: a.int("concurrency"), ShutdownTimeout: 100 * time.Millisecond,
			IgnoreSignals: true, Timeout: a.ms("timeout_ms"),
		})
		worker.Throttle(each(a.objects("throttles"), throttle)...)
		for _, name := range a.strings("names") {
			if d, ok := definitionOf[typedArgs](h, name); ok {
				d.Handle(worker, jobHandler[typedArgs](a))
			} else {
				h.definition(name).Handle(worker, jobHandler[jobArgs](a))
			}
		}
		ctx, cancel := context.WithCancel(ctx)
		w := &jobsWorker{cancel, make(chan struct{})}
		h.workers.Store(w, nil)
		go func() {
			defer close(w.done)
			if err := worker.Run(ctx); err != nil {
				emit(object{"event": "failed", "worker": a["worker"], "message": err.Error()})
			}
		}()
		return keep(a, "worker", w, nil)
	},
	"jobs.finish": func(_ context.Context, a object) (object, error) {
		lookup[chan object](a, "run") <- a
		return nil, nil
	},
	"jobs.stop": func(_ context.Context, a object) (object, error) {
		lookup[*jobsWorker](a, "worker").stop()
		return nil, nil
	},
}

func jobHandler[Args interface{ object() object }](a object) func(context.Context, *jobs.Job[Args]) error {
	return func(ctx context.Context, job *jobs.Job[Args]) error {
		finished := make(chan object, 1)
		emit(object{
			"event": "run", "worker": a["worker"], "run": number(finished), "name": job.Name,
			"args": job.Args.object(), "tenant": job.Tenant, "attempt": job.Attempt, "is_last": job.IsLast,
			"middleware": ctx.Value(lettersKey{}), "batch": finishedBatch(job.Batch),
		})
		if a.bool("ignore_cancel") {
			ctx = context.WithoutCancel(ctx)
		}
		select {
		case finish := <-finished:
			return finishJob(ctx, jobsOf(a), finish)
		case <-ctx.Done():
			return nil
		}
	}
}

func finishJob(ctx context.Context, h *jobsHandle, a object) error {
	if child := a.object("child"); child != nil {
		if _, err := h.send(ctx, child); err != nil {
			return err
		}
	}
	if a["error"] == nil {
		return nil
	} else if a.bool("permanent") {
		return fila.Permanent(errors.New(a.string("error")))
	}
	return errors.New(a.string("error"))
}

func tenantMiddleware(tenant string) jobs.Middleware {
	return jobs.Middleware{
		Send: func(ctx context.Context, m fila.Message, next jobs.SendFunc) (fila.Receipt, error) {
			m.FairnessKey = tenant
			return next(ctx, m)
		},
	}
}

type lettersKey struct{}

func letterMiddleware(letter string) jobs.Middleware {
	return jobs.Middleware{
		Send: func(ctx context.Context, m fila.Message, next jobs.SendFunc) (fila.Receipt, error) {
			m.Headers["seen"] += letter
			return next(ctx, m)
		},
		Run: func(ctx context.Context, run *jobs.Run, next jobs.RunFunc) error {
			letters, _ := ctx.Value(lettersKey{}).(string)
			return next(context.WithValue(ctx, lettersKey{}, letters+letter), run)
		},
	}
}
