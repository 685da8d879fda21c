package jobs

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

const (
	// maxSilence is three times the interval of the broker's empty lines.
	maxSilence   = 15 * time.Second
	maxLineBytes = 1 << 20
)

// watchConn is one connection with the protocol tanda-reports (docs/reference/reports.md).
type watchConn struct {
	alive       context.Context // Its cause says why the connection has ended.
	fail        context.CancelCauseFunc
	keptUntil   time.Time // No other connection replaces it before this time.
	hasAnswered atomic.Bool
	wake        chan struct{} // Signals that unsent has lines.

	mu     sync.Mutex
	lastID uint64
	active map[uint64]chan watchEvent // Each channel holds only the latest event.
	unsent []byte
}

type watchRequest struct {
	ID     uint64 `json:"id"`
	Handle string `json:"handle,omitzero"`
}

type watchEvent struct {
	ID     uint64
	Report Report
	Status int
	err    error
}

func newWatchConn(ctx context.Context) *watchConn {
	c := &watchConn{wake: make(chan struct{}, 1), active: map[uint64]chan watchEvent{}}
	c.alive, c.fail = context.WithCancelCause(ctx)
	return c
}

func (c *watchConn) needsReplacement() bool {
	return c == nil || c.alive.Err() != nil && !time.Now().Before(c.keptUntil)
}

func (c *watchConn) start(socket io.ReadWriteCloser) {
	context.AfterFunc(c.alive, func() { socket.Close() })
	go func() { c.disconnect(c.read(socket)) }()
	go func() { c.disconnect(c.write(socket)) }()
}

func (c *watchConn) disconnect(err error) {
	c.fail(link.Disconnected(fmt.Errorf("the connection for watches has ended: %w", err)))
}

// follow is [watches.follow] for this connection.
func (c *watchConn) follow(ctx context.Context, job trackedJob, yield func(Report) bool) error {
	if c.alive.Err() != nil {
		return context.Cause(c.alive)
	}
	id, events := c.add(job)
	defer c.remove(id)
	for {
		select {
		case event := <-events:
			if event.err != nil || !yield(event.Report) {
				return event.err
			}
		case <-c.alive.Done():
			if len(events) == 0 { // A report that has arrived needs no other connection.
				return context.Cause(c.alive)
			}
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (c *watchConn) add(job trackedJob) (uint64, <-chan watchEvent) {
	events := make(chan watchEvent, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	c.active[c.lastID] = events
	c.post(watchRequest{c.lastID, job.handle()})
	return c.lastID, events
}

func (c *watchConn) remove(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active[id] != nil {
		delete(c.active, id)
		c.post(watchRequest{ID: id})
	}
}

// post needs the lock.
func (c *watchConn) post(r watchRequest) {
	line, _ := json.Marshal(r) // A number and a string always have a JSON form.
	c.unsent = append(append(c.unsent, line...), '\n')
	link.Notify(c.wake)
}

// write sends the lines that have accumulated during the previous write.
func (c *watchConn) write(socket io.Writer) error {
	var lines []byte
	for c.alive.Err() == nil && link.Await(c.alive, c.wake) == nil {
		c.mu.Lock()
		lines, c.unsent = c.unsent, link.Reuse(lines)
		c.mu.Unlock()
		if _, err := socket.Write(lines); err != nil {
			return err
		}
	}
	return context.Cause(c.alive)
}

func (c *watchConn) read(socket io.Reader) error {
	silence := time.AfterFunc(maxSilence, func() {
		c.disconnect(fmt.Errorf("the broker was silent for %v", maxSilence))
	})
	defer silence.Stop()
	lines := bufio.NewScanner(socket)
	lines.Buffer(make([]byte, 64<<10), maxLineBytes)
	for lines.Scan() {
		silence.Reset(maxSilence)
		if line := lines.Bytes(); len(line) > 0 {
			if err := c.dispatch(line); err != nil {
				return err
			}
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}

func (c *watchConn) dispatch(line []byte) error {
	var event watchEvent
	if err := json.Unmarshal(line, &event); err != nil {
		return err
	} else if event.Status != 0 {
		code, message := link.DecodeRefusal(line)
		event.err = &manage.Error{Status: event.Status, Code: manage.Code(code), Message: message}
	}
	c.hasAnswered.Store(true)
	c.mu.Lock()
	defer c.mu.Unlock()
	events := c.active[event.ID]
	if events == nil {
		return nil
	} else if event.err != nil || event.Report.State.isFinal() {
		delete(c.active, event.ID) // The broker has ended the watch.
	}
	select {
	case <-events:
	default:
	}
	events <- event
	return nil
}
