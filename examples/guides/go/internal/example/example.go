// Package example has what the guides' programs share, and no guide shows.
package example

import (
	"context"
	"log"
	"os"
	"time"

	"tanda.invalid/tanda/jobs"
)

// Main calls run with a client of the broker in TANDA_URL, and fails if run does.
func Main(run func(ctx context.Context, client *jobs.Client) error) {
	ctx := context.Background()
	client := Must(jobs.NewClient("", nil))
	Check(run(ctx, client))
	Check(client.Close(ctx))
}

// Start runs a worker in the background. The returned function stops it, and waits for it.
func Start(ctx context.Context, worker *jobs.Worker) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		Check(worker.Run(ctx))
		close(done)
	}()
	return func() {
		cancel()
		<-done
	}
}

// Until polls until the condition holds. The test's time limit ends a wait that never does.
func Until(condition func() bool) {
	for !condition() {
		time.Sleep(10 * time.Millisecond)
	}
}

// SignalWhen sends signals to this process once the condition holds, to end a worker's Run.
func SignalWhen(condition func() bool, signals ...os.Signal) {
	go func() {
		Until(condition)
		for _, signal := range signals {
			Check(Must(os.FindProcess(os.Getpid())).Signal(signal))
			time.Sleep(2 * time.Second) // Signals within half a second count once.
		}
	}()
}

// Check ends the program after an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Must is Check for a call that also returns a value.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}
