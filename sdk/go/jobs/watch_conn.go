package jobs

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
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
	// The broker closes the connection, with all its watches, after a longer request.
	maxRequestBytes = 4 << 10
)

// errLongHandle is a refusal, so the watch polls.
var errLongHandle = &manage.Error{
	Status: http.StatusRequestEntityTooLarge, Message: "the handle is too long for a watch",
}

// watchConn is one connection with the protocol tanda-reports (docs/reference/reports.md).
type watchConn struct {
	alive       context.Context // Its cause says why the connection has ended.
	fail        context.CancelCauseFunc
	keptUntil   time.Time // No other connection replaces it before this time.
	hasAnswered atomic.Bool
	lastID      atomic.Uint64
	wake        chan struct{} // Signals that unsent has lines.

	mu     sync.Mutex
	active map[uint64]chan watchEvent // Each channel holds only the latest event.
	unsent []byte
}

type watchRequest struct {
	ID     uint64 `json:"id"`
	Handle string `json:"handle,omitzero"`
}

func (r watchRequest) line() []byte {
	text, _ := json.Marshal(r) // A number and a string always have a JSON form.
	return append(text, '\n')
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
	id := c.lastID.Add(1)
	request := watchRequest{id, job.handle()}.line()
	if len(request) > maxRequestBytes {
		return errLongHandle
	}
	events := c.add(id, request)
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

func (c *watchConn) add(id uint64, request []byte) <-chan watchEvent {
	events := make(chan watchEvent, 1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active[id] = events
	c.post(request)
	return events
}

func (c *watchConn) remove(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.active[id] != nil {
		delete(c.active, id)
		c.post(watchRequest{ID: id}.line())
	}
}

// post needs the lock.
func (c *watchConn) post(line []byte) {
	c.unsent = append(c.unsent, line...)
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
