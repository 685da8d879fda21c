package main

import (
	"context"
	"errors"

	"tanda.invalid/tanda/fila"
)

var workerCommands = map[string]command{
	"worker.start": func(ctx context.Context, a object) (object, error) {
		opts := &fila.WorkOptions{Concurrency: a.int("concurrency")}
		w, err := filaClient(a).Consumer().StartWorker(ctx, a.string("queue"), opts, handler(ctx, a["worker"]))
		return keep(a, "worker", w, err)
	},
	"worker.finish": func(_ context.Context, a object) (object, error) {
		var err error
		if a["error"] != nil {
			err = errors.New(a.string("error"))
		}
		lookup[chan error](a, "job") <- err
		return nil, nil
	},
	"worker.stop": func(ctx context.Context, a object) (object, error) {
		ctx, cancel := context.WithTimeout(ctx, a.ms("timeout_ms"))
		defer cancel()
		return nil, lookup[*fila.Worker](a, "worker").Shutdown(ctx)
	},
}

func handler(process context.Context, worker any) fila.Handler {
	return func(ctx context.Context, d *fila.Delivery) error {
		finished := make(chan error, 1)
		job := number(finished)
		emit(object{"event": "job", "worker": worker, "job": job, "message": filaDelivery(d)})
		select {
		case err := <-finished:
			return err
		case <-ctx.Done():
			emit(object{"event": "cancelled", "worker": worker, "job": job})
			return nil
		case <-process.Done():
			return process.Err()
		}
	}
}
