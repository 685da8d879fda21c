package fila

import (
	"context"
	"errors"
	"sync"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// progressInterval is the shortest time between the renewals that a progress causes.
const progressInterval = 100 * time.Millisecond

// renewal keeps the lease of one delivery. Most handlers return before the first renewal, so its
// goroutine starts only then. It uses only durations, because the broker's clock may differ.
type renewal struct {
	delivery *Delivery
	interval time.Duration
	lost     context.CancelCauseFunc // Cancels the worker's handler.
	ctx      context.Context
	cancel   context.CancelFunc
	first    *time.Timer // Starts run.
	early    chan struct{}
	running  sync.WaitGroup
}

// keepLease renews the lease after each interval, or each third of its length if that is shorter,
// until stop is called. It calls lost if the lease ends.
func keepLease(d *Delivery, interval time.Duration, lost context.CancelCauseFunc) *renewal {
	r := &renewal{
		delivery: d, interval: min(interval, leaseLength(d)/3), lost: lost,
		early: make(chan struct{}, 1),
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.running.Add(1)
	r.first = time.AfterFunc(time.Until(d.lease.received.Add(r.interval)), r.run)
	d.lease.renewal.Store(r)
	return r
}

// renewEarly does not block.
func (r *renewal) renewEarly() {
	link.Notify(r.early)
	if r.first.Stop() {
		go r.run()
	}
}

func (r *renewal) stop() {
	r.delivery.lease.renewal.Store(nil)
	if r.cancel(); r.first.Stop() {
		r.running.Done()
	}
	r.running.Wait()
}

func (r *renewal) run() {
	defer r.running.Done()
	for r.ctx.Err() == nil {
		select {
		case <-r.early: // This renewal has the latest progress.
		default:
		}
		start := time.Now()
		if !r.renew(start) {
			return
		}
		link.Sleep(r.ctx, min(progressInterval, r.interval)-time.Since(start))
		select {
		case <-time.After(r.interval - time.Since(start)):
		case <-r.early:
		case <-r.ctx.Done():
		}
	}
}

// renew reports whether the lease needs further renewals.
func (r *renewal) renew(now time.Time) bool {
	d := r.delivery
	requested := time.Duration(d.lease.requested.Load()) - now.Sub(d.lease.received)
	ctx, cancel := context.WithDeadline(r.ctx, d.lease.deadline())
	defer cancel()
	_, err := d.extend(ctx, max(leaseLength(d), requested))
	if err != nil && d.settled.Load() {
		return false
	} else if err != nil && (!d.lease.held() || errors.Is(err, MessageNotFound)) {
		r.lost(ErrLeaseLost)
		return false
	}
	return true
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
