package fila

import (
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// keepLease renews the lease after each interval, or each third of its length if that is shorter,
// until stop is called. It calls lost if the lease ends. It uses only durations, because the
// broker's clock may differ.
func keepLease(d *Delivery, interval time.Duration, lost context.CancelCauseFunc) (stop func()) {
	d.lease.lost.Store(&lost)
	length := leaseLength(d)
	interval = min(interval, length/3)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	timer := time.AfterFunc(time.Until(d.lease.received.Add(interval)), func() {
		defer close(done)
		for {
			now := time.Now()
			requested := time.Duration(d.lease.requested.Load()) - now.Sub(d.lease.received)
			attempt, cancel := context.WithDeadline(ctx, d.lease.deadline())
			_, err := d.extend(attempt, max(length, requested))
			cancel()
			if err != nil && d.settled.Load() {
				return
			} else if err != nil && (!d.lease.held() || errors.Is(err, MessageNotFound)) {
				lost(ErrLeaseLost)
				return
			}
			if link.Sleep(ctx, time.Until(now.Add(interval))) != nil {
				return
			}
		}
	})
	return func() {
		d.lease.lost.Store(nil)
		if cancel(); !timer.Stop() {
			<-done
		}
	}
}

// confirmLease reports whether a job may start. It asks the broker if the lease has passed on either
// clock. Only the wall clock shows that a delivery has waited in the socket of a suspended process.
func confirmLease(ctx context.Context, d *Delivery) bool {
	if d.lease.held() && time.Now().Before(d.LeaseExpiresAt) {
		return true
	}
	_, err := d.extend(ctx, leaseLength(d))
	return err == nil
}

func leaseLength(d *Delivery) time.Duration {
	return max(d.LeaseExpiresAt.Sub(d.LeasedAt), 10*time.Millisecond)
}
