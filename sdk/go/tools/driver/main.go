// Driver maps the commands of the conformance suite (sdk/conformance/README.md) onto the SDK.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"runtime"
	"runtime/pprof"
	"sync"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/firemq"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

type command func(context.Context, object) (object, error)

type closer interface{ Close(context.Context) error }

var (
	handles    sync.Map
	lastNumber atomic.Int64
	output     sync.Mutex

	errUnsupported = errors.New("unsupported command")
)

func main() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for input := json.NewDecoder(os.Stdin); ; {
		var a object
		if err := input.Decode(&a); err == io.EOF {
			break
		} else if err != nil {
			log.Fatal(err)
		}
		running.Go(func() {
			reply := outcome(run(ctx, a))
			reply["id"] = a["id"]
			emit(reply)
		})
	}
	cancel()
	running.Wait()
	for _, handle := range handles.Range {
		switch handle := handle.(type) {
		case *fila.Client, *firemq.Client, *jobsHandle:
			handle.(closer).Close(context.Background())
		case *manage.Client:
			handle.Close()
		}
	}
	for deadline := time.Now().Add(2 * time.Second); runtime.NumGoroutine() > 1; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			pprof.Lookup("goroutine").WriteTo(os.Stderr, 1)
			log.Fatal("goroutines are left after Close")
		}
	}
}

func run(ctx context.Context, a object) (object, error) {
	switch op := a.string("op"); op {
	case "close":
		return nil, lookup[closer](a, "client").Close(ctx)
	case "token.set":
		return keep(a, "source", a, nil)
	case "cancel":
		return nil, lookup[closer](a, "sub").Close(ctx)
	case "next":
		delivery, err := next(ctx, lookup[closer](a, "sub"))
		if err == tanda.ErrClosed {
			return object{"end": true}, nil
		}
		return delivery, err
	default:
		for _, commands := range []map[string]command{
			fireCommands, filaCommands, workerCommands, manageCommands, jobBatchCommands,
			jobsCommands, jobsWorkerCommands, jobsReportCommands, jobRunCommands,
		} {
			if run := commands[op]; run != nil {
				return run(ctx, a)
			}
		}
		if run := adminCommands[op]; run != nil {
			return run(ctx, filaClient(a).Admin(), a)
		}
		return nil, fmt.Errorf("%w: %s", errUnsupported, op)
	}
}

func next(ctx context.Context, sub closer) (object, error) {
	if sub, ok := sub.(*firemq.Subscription); ok {
		return fireDelivery(sub.Next(ctx))
	}
	d, err := sub.(*fila.Subscription).Next(ctx)
	if err != nil {
		return nil, err
	}
	result := filaDelivery(d)
	result["delivery"] = number(d)
	return result, nil
}

func emit(line object) {
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		log.Fatal(err)
	}
}

func outcome(result object, err error) object {
	if err == nil {
		if result == nil {
			result = object{}
		}
		return object{"ok": result}
	}
	failure := object{
		"kind": "other", "message": err.Error(), "retryable": tanda.Retryable(err),
		"outcome_unknown": errors.Is(err, tanda.ErrOutcomeUnknown),
	}
	var filaErr *fila.Error
	var fireErr *firemq.Error
	var httpErr *manage.Error
	switch {
	case errors.As(err, new(*jobs.FailedError)):
		failure["kind"] = "job_failed"
	case errors.As(err, &httpErr):
		failure["kind"], failure["code"], failure["status"] = "http", httpErr.Code, httpErr.Status
	case errors.As(err, &filaErr):
		failure["kind"], failure["code"], failure["metadata"] = "server", filaErr.Code, filaErr.Metadata
	case errors.As(err, &fireErr):
		failure["kind"], failure["code"] = "server", fireErr.Code
	case errors.Is(err, tanda.ErrClosed), errors.Is(err, tanda.ErrDisconnected):
		failure["kind"] = "closed"
	}
	for kind, target := range map[string]error{
		"unroutable": firemq.ErrUnroutable, "nacked": firemq.ErrNacked, "unsupported": errUnsupported,
		"job_cancelled": jobs.ErrCancelled, "no_result": jobs.ErrNoResult,
		"batch_cancelled": jobs.ErrBatchCancelled,
	} {
		if errors.Is(err, target) {
			failure["kind"] = kind
		}
	}
	return object{"error": failure}
}

// keep stores a handle under the name in a[key], unless its creation has failed.
func keep(a object, key string, handle any, err error) (object, error) {
	if err == nil {
		handles.Store(a[key], handle)
	}
	return nil, err
}

func number(handle any) float64 {
	n := float64(lastNumber.Add(1))
	handles.Store(n, handle)
	return n
}

func lookup[T any](a object, key string) T {
	handle, _ := handles.Load(a[key])
	return handle.(T)
}
