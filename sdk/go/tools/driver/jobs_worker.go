package main

import (
	"context"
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
			addHandler(worker, name, a)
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
	"jobs.drain": func(ctx context.Context, a object) (object, error) {
		h := jobsOf(a)
		worker := jobs.NewWorker(h.client, nil)
		for name := range h.definitions.Range {
			addHandler(worker, name.(string), object{"jobs": a["jobs"], "worker": a["jobs"]})
		}
		return nil, h.fake.Drain(ctx, worker)
	},
	"jobs.stop": func(_ context.Context, a object) (object, error) {
		lookup[*jobsWorker](a, "worker").stop()
		return nil, nil
	},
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
