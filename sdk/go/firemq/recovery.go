package firemq

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"tanda.invalid/tanda/internal/firewire"
)

const (
	lockRetryDelay  = 500 * time.Millisecond
	deadPeerTimeout = 90 * time.Second
	releaseMargin   = 15 * time.Second // A cluster keeps the locks of a lost node for a grace period.
)

// recovery restores a client's declarations and subscriptions on a new session. It retries locked
// queues for as long as the broker may need to notice the lost connection.
type recovery struct {
	topology *topology
	session  *session
	started  time.Time
	lockWait time.Duration
	retried  map[string]bool // The queues of the current pass. Nil in the first pass, which covers all.
	locked   map[string]bool
	missed   map[string]bool // The queues that have had their one retry after a 404.
	renamed  map[string]bool // The server-named queues that a later pass must not create again.
	failures map[string]error
	waiting  []*Subscription // The subscriptions to the locked queues.
}

func newRecovery(t *topology, s *session, lost *conn) *recovery {
	noticed := 2 * lost.heartbeat
	if lost.paused { // The broker does not expect heartbeats from a publisher that it has blocked.
		noticed = max(noticed, deadPeerTimeout)
	}
	return &recovery{
		topology: t, session: s, started: time.Now(), lockWait: noticed + releaseMargin,
		missed: map[string]bool{}, renamed: map[string]bool{}, failures: map[string]error{},
	}
}

// pass restores what is not locked. It fails if the connection is lost or its node cannot serve.
func (r *recovery) pass(ctx context.Context, subs []*Subscription) (err error) {
	r.retried, r.locked = r.locked, map[string]bool{}
	if err = r.declareAll(ctx); err == nil {
		r.waiting, err = r.subscribe(ctx, subs)
	}
	return err
}

// retry runs further passes until no queue is locked.
func (r *recovery) retry(ctx context.Context, lost <-chan struct{}) (err error) {
	if len(r.locked) > 0 {
		r.session.log.Warn("waiting for a locked or missing queue", "queue", slices.Sorted(maps.Keys(r.locked))[0])
	}
	for err == nil && len(r.locked) > 0 {
		select {
		case <-lost:
			return r.session.err
		case <-time.After(lockRetryDelay):
			err = r.pass(ctx, r.waiting)
		}
	}
	return err
}

func (r *recovery) declareAll(ctx context.Context) error {
	t, first := r.topology, r.retried == nil
	if first {
		if err := r.declare(ctx, firewire.DeclareExchange, t.exchanges, false); err != nil {
			return err
		}
	}
	err := r.declare(ctx, firewire.DeclareQueue, t.queues, false)
	if stillLocked := !first && maps.Equal(r.retried, r.locked); err != nil || stillLocked {
		return err
	}
	// The end of an old exclusive queue may just have deleted an auto-delete exchange.
	if err := r.declare(ctx, firewire.DeclareExchange, t.exchanges, first); err != nil {
		return err
	}
	return r.declare(ctx, firewire.Bind, t.bindings, false)
}

// declare forgets each declaration that the broker refuses for good.
func (r *recovery) declare(ctx context.Context, op firewire.Op, requests map[string]request, onlyAutoDelete bool) error {
	t := r.topology
	var ids []string
	t.update(func() { ids = slices.Collect(maps.Keys(requests)) })
	for _, id := range ids {
		var header request
		var wanted bool // A caller may remove a declaration during a later pass.
		t.update(func() { header, wanted = requests[id] })
		queue := header.Queue
		if op == firewire.DeclareQueue {
			queue = id
			wanted = wanted && !r.renamed[id]
		}
		due := queue == "" || !r.locked[queue] && (r.retried == nil || r.retried[queue])
		if !wanted || !due || onlyAutoDelete && !header.AutoDelete {
			continue
		}
		c := &call{op: op, header: t.translate(op, header)}
		switch final, err := r.classify(queue, r.session.call(ctx, c)); {
		case err != nil:
			return err
		case final != nil:
			r.session.log.Warn("cannot restore a declaration", "error", final)
			t.update(func() { delete(requests, id) })
			r.failures[queue] = final
		case op == firewire.DeclareQueue && header.Name == "" && c.err == nil:
			t.update(func() { t.renamed[id] = c.reply.Name })
			r.renamed[id] = true
		}
	}
	return nil
}

// subscribe returns the subscriptions whose queues are locked.
func (r *recovery) subscribe(ctx context.Context, subs []*Subscription) (waiting []*Subscription, err error) {
	for _, sub := range slices.DeleteFunc(subs, (*Subscription).isClosed) {
		queue := sub.header.Queue
		final := r.failures[queue]
		if final == nil && !r.locked[queue] {
			if final, err = r.classify(queue, sub.open(ctx, r.session)); err != nil {
				return nil, err
			}
		}
		if final != nil {
			sub.end(final)
		} else if r.locked[queue] {
			waiting = append(waiting, sub)
		}
	}
	return waiting, nil
}

// classify returns err as a final refusal or as a failure of the node, or records a locked queue.
func (r *recovery) classify(queue string, err error) (final, failure error) {
	// The end of the old connection can auto-delete what this pass has just declared.
	vanished := errors.Is(err, NotFound) && queue != "" && !r.missed[queue]
	if vanished {
		r.missed[queue] = true
	}
	var refusal *Error
	switch {
	case !errors.As(err, &refusal), refusal.Code != ResourceLocked && refusal.Code.Retryable():
		return nil, err
	case (refusal.Code == ResourceLocked || vanished) && time.Since(r.started) < r.lockWait:
		r.locked[queue] = true
		return nil, nil
	case refusal.Code != ResourceLocked:
		return err, nil
	}
	return &Error{ResourceLocked, fmt.Sprintf("%s; it was still locked %.0f s after the reconnect, "+
		"so another client holds it: stop that client, or use another queue", refusal.Message, r.lockWait.Seconds())}, nil
}
