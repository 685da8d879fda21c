package fila

import (
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// keepLease renews the lease after each third of its length until stop is called, and calls lost
// if the lease ends. It uses only durations, because the broker's clock may differ.
func keepLease(d *Delivery, lost context.CancelCauseFunc) (stop func()) {
	length := max(d.LeaseExpiresAt.Sub(d.LeasedAt), 10*time.Millisecond)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	timer := time.AfterFunc(time.Until(d.lease.received.Add(length/3)), func() {
		defer close(done)
		for renewed := d.lease.received; ; {
			now := time.Now()
			attempt, cancel := context.WithDeadline(ctx, renewed.Add(length))
			_, err := d.Extend(attempt, length)
			expired := attempt.Err() == context.DeadlineExceeded
			cancel()
			if err == nil {
				renewed = now
			} else if d.settled.Load() {
				return
			} else if expired || errors.Is(err, MessageNotFound) {
				lost(ErrLeaseLost)
				return
			}
			if link.Sleep(ctx, time.Until(now.Add(length/3))) != nil {
				return
			}
		}
	})
	return func() {
		if cancel(); !timer.Stop() {
			<-done
		}
	}
}
