package fila

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

const minSweepSize = 1024

// leaseState is what the client knows about the lease of one delivery. Without capabilityResume, a
// settlement names only the message, so the broker could apply a late one to a later delivery.
type leaseState struct {
	owner *owner
	id    ID
	name  deliveryName
	// resumable means that the delivery's connection had capabilityResume. The broker then decides
	// whether the lease has ended, because a restart or a new leader grants it again.
	resumable bool
	givenUp   bool // The owner's mutex guards it.

	received  time.Time
	length    atomic.Int64 // The time from received to the end of the lease.
	requested atomic.Int64 // The length that the application last asked for, which renewals keep.
	ended     atomic.Bool
	nacked    atomic.Bool // A nack may have reached the broker, so no further request may start.

	renewal          atomic.Pointer[renewal] // Set while a worker keeps the lease.
	result, progress atomic.Pointer[itemValue]
}

func (l *leaseState) held() bool {
	return !l.ended.Load() && int64(time.Since(l.received)) < l.length.Load()
}

// allowsRequest reports whether a request may be sent, which names the delivery if isNamed.
func (l *leaseState) allowsRequest(isNamed bool) bool { return isNamed && !l.ended.Load() || l.held() }

func (l *leaseState) mayBeHeld() bool { return l.allowsRequest(l.resumable) }

func (l *leaseState) deadline() time.Time { return l.received.Add(time.Duration(l.length.Load())) }

// extended records an extension that the broker applied between start and now. reported is the
// whole length of the lease on the broker's clock, which may have been adjusted.
func (l *leaseState) extended(start time.Time, by, reported time.Duration) {
	earliest, latest := start.Add(by).Sub(l.received), time.Now().Add(by).Sub(l.received)
	l.length.Store(int64(min(max(reported, earliest), latest)))
}

// sendProgress renews the lease early if it has a progress.
func (l *leaseState) sendProgress() {
	if r := l.renewal.Load(); r != nil && l.progress.Load() != nil {
		r.renewEarly()
	}
}

func leaseEnded() error {
	return &Error{Code: MessageNotFound, Message: "settle a delivery once, and extend its lease before it expires"}
}

// leaseTable has the latest lease of each message that a client has received.
type leaseTable struct {
	mu        sync.Mutex
	latest    map[messageKey]*leaseState
	sweepSize int
}

type messageKey struct {
	queue string
	id    ID
}

// add returns the lease of d, and ends that of the message's previous delivery.
func (t *leaseTable) add(d *Delivery, now time.Time, resumable bool) *leaseState {
	l, key := &leaseState{received: now, resumable: resumable}, messageKey{d.Queue, d.ID}
	l.length.Store(int64(d.LeaseExpiresAt.Sub(d.LeasedAt)))
	t.mu.Lock()
	defer t.mu.Unlock()
	if previous := t.latest[key]; previous != nil {
		previous.ended.Store(true)
	} else if t.latest == nil {
		t.latest = map[messageKey]*leaseState{}
	}
	if t.latest[key] = l; len(t.latest) >= t.sweepSize {
		maps.DeleteFunc(t.latest, func(_ messageKey, l *leaseState) bool {
			held := l.held()
			if !held && !l.resumable {
				l.ended.Store(true)
			}
			return !held
		})
		t.sweepSize = max(2*len(t.latest), minSweepSize)
	}
	return l
}

// revoke ends the lease of a message that a cancellation has removed.
func (t *leaseTable) revoke(queue string, id ID) {
	t.mu.Lock()
	l := t.latest[messageKey{queue, id}]
	t.mu.Unlock()
	if l == nil {
		return
	}
	l.ended.Store(true)
	if r := l.renewal.Load(); r != nil {
		r.lost(ErrLeaseLost)
	}
}
