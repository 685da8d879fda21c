package fila

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

const (
	// A batch takes no further requests beyond these sizes.
	batchBytes = 1 << 20
	batchItems = 1024
	// maxControl stops a peer that sends pings but reads nothing.
	maxControl = 4 << 20
	maxID      = 1<<31 - 1
)

// mux is the protocol state of one connection. It merges requests into frames and matches replies
// to them, without I/O or timers.
type mux struct {
	maxFrame    int
	hasToken    bool
	resume      bool // Both sides have capabilityResume.
	burstLimits burstLimits
	wake        chan struct{} // Signals that flush has output.

	mu      sync.Mutex
	lastID  uint32
	created uint64 // The number of batches so far.
	unsent  []*batch
	open    map[filawire.Op]*batch // The unsent batches that later requests may join.
	credit  map[uint32]uint32      // The unsent credit of each stream.
	burst   *burst                 // The latest one of any worker.
	control []byte                 // Encoded frames that have no reply.
	sent    map[uint32]*batch
	streams map[uint32]*stream
	pongs   map[uint32]*pong
	err     error // Why the mux sends nothing more.
	// discarded means that the broker has not applied the unanswered requests.
	discarded bool
}

// batch is the requests of one frame.
type batch struct {
	frame    filawire.Frame
	trailer  trailer
	number   uint64
	items    int
	ticks    int // The time without a reply; see [link.WatchRequests].
	requests []*request
	hints    []routeHint
	err      error
}

// pong is the reply to a ping.
type pong struct {
	done chan struct{} // Closed when the broker has answered, or the connection has failed.
	err  error         // The broker's refusal.
}

type routeHint struct {
	Queue  string
	NodeID uint64
	Addr   string
}

func newMux(maxFrame int) *mux {
	return &mux{
		maxFrame:    maxFrame,
		burstLimits: defaultBurstLimits,
		credit:      map[uint32]uint32{},
		wake:        make(chan struct{}, 1),
		open:        map[filawire.Op]*batch{},
		sent:        map[uint32]*batch{},
		streams:     map[uint32]*stream{},
		pongs:       map[uint32]*pong{},
	}
}

// send queues r, unless the connection has failed.
func (m *mux) send(r *request) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.err != nil {
		return m.err
	}
	b := m.open[r.op]
	size := len(r.body)
	named := m.resume && r.lease != nil
	var value itemValue
	if named {
		value = r.value()
	}
	if named && b != nil {
		size += b.trailer.sizeWith(value)
	}
	// The broker's limit for a continued body is unknown, and may be as low as that for a frame.
	limit := min(batchBytes, m.maxFrame-filawire.HeaderSize)
	if b == nil || b.items+r.items > batchItems || len(b.frame.Body)+size > limit {
		m.created++
		b = &batch{frame: filawire.Frame{Op: r.op, ID: m.nextID()}, number: m.created}
		m.unsent = append(m.unsent, b)
		if r.op.ResultSize() > 0 {
			b.frame.Body = make([]byte, 4, 4+len(r.body)+nameBytes) // flush writes the count.
			m.open[r.op] = b
		}
		link.Notify(m.wake)
	}
	b.frame.Body = append(b.frame.Body, r.body...)
	if named {
		b.trailer.add(r.lease.name, value)
	}
	b.items += r.items
	b.requests = append(b.requests, r)
	if s := r.stream; s != nil {
		s.mux, s.id = m, b.frame.ID
	}
	return nil
}

func (m *mux) nextID() uint32 {
	for {
		m.lastID = m.lastID%maxID + 1
		if m.sent[m.lastID] == nil && m.streams[m.lastID] == nil {
			return m.lastID
		}
	}
}

// post queues a frame whose reply nobody awaits. An ID of 0 selects a new one.
func (m *mux) post(f filawire.Frame) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f.ID == 0 {
		f.ID = m.nextID()
	}
	if m.err == nil && len(m.control) < maxControl {
		m.control = f.Append(m.control, m.maxFrame)
		link.Notify(m.wake)
	}
}

// ping queues a ping behind the other frames.
func (m *mux) ping(body []byte) *pong {
	m.mu.Lock()
	defer m.mu.Unlock()
	pong := &pong{done: make(chan struct{})}
	if m.err != nil {
		close(pong.done)
		return pong
	}
	id := m.nextID()
	m.pongs[id] = pong
	m.control = filawire.Frame{Op: filawire.Ping, ID: id, Body: body}.Append(m.control, m.maxFrame)
	link.Notify(m.wake)
	return pong
}

func (m *mux) beginBurst(jobs uint32) *burst {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.burst = newBurst(jobs, m.burstLimits)
	return m.burst
}

// ackedBurst returns the burst whose acks could join the queued ones, or nil if no ack is queued.
func (m *mux) ackedBurst() *burst {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.open[filawire.Ack] == nil {
		return nil
	}
	return m.burst
}

// flush appends all queued frames to buf. From then on, the requests may take effect.
func (m *mux) flush(buf []byte) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.unsent {
		if b.frame.Op.ResultSize() > 0 {
			binary.BigEndian.PutUint32(b.frame.Body, uint32(b.items))
		}
		b.frame.Body = b.trailer.append(b.frame.Body)
		buf = b.frame.Append(buf, m.maxFrame)
		b.frame.Body, b.trailer = nil, trailer{}
		m.sent[b.frame.ID] = b
	}
	for id, credit := range m.credit {
		body := binary.BigEndian.AppendUint32(nil, credit)
		buf = filawire.Frame{Op: filawire.Credit, ID: id, Body: body}.Append(buf, m.maxFrame)
	}
	clear(m.credit)
	buf = append(buf, m.control...)
	m.unsent, m.control = nil, m.control[:0]
	clear(m.open)
	select {
	case <-m.wake: // A stale signal could send the first ack of the next burst alone.
	default:
	}
	return buf
}

// age implements the callback of [link.WatchRequests].
func (m *mux) age() (oldest int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, b := range m.sent {
		// The time of these two requests grows with the size of the queue.
		if op := b.frame.Op; op != filawire.MoveQueueLeader && op != filawire.Redrive {
			b.ticks++
			oldest = max(oldest, b.ticks)
		}
	}
	return oldest
}

// receive handles a frame, and returns the batch that it answers, if any. An error ends the
// connection.
func (m *mux) receive(f filawire.Frame) (*batch, error) {
	switch {
	case f.Op == filawire.Ping:
		m.post(filawire.Frame{Op: filawire.Pong, ID: f.ID})
		m.onPing(f.Body)
		return nil, nil
	case m.endsLogin(f):
		// Subscriptions continue with a new token, so the error must not match Unauthorized.
		return nil, fmt.Errorf("the broker ended the login: %v", decodeError(f.Body))
	case f.Op == filawire.Error && f.ID == 0:
		return nil, decodeError(f.Body)
	}
	m.mu.Lock()
	b, s := m.sent[f.ID], m.streams[f.ID]
	delete(m.sent, f.ID)
	if pong := m.pongs[f.ID]; pong != nil {
		if f.Op == filawire.Error {
			pong.err = decodeError(f.Body)
		}
		close(pong.done)
		delete(m.pongs, f.ID)
	}
	if b != nil && b.frame.Op == filawire.Consume && f.Op == filawire.Consume.Reply() {
		m.streams[f.ID] = b.requests[0].stream
	}
	m.mu.Unlock()
	switch {
	case b != nil:
		b.err = b.answer(f)
	case s != nil && f.Op == filawire.Error:
		s.end(decodeError(f.Body))
	case s != nil && f.Op == filawire.Delivery:
		if err := s.deliver(m, f.Body); err != nil {
			s.cancel()
			s.end(invalidReply(err))
		}
	}
	return b, nil
}

// onPing ends the lease of a message that a cancellation has removed.
func (m *mux) onPing(body []byte) {
	var notice struct {
		Marker string
		Stream uint32
		ID     ID
	}
	if _, err := filawire.Decode(body, &notice); err != nil || notice.Marker != "tanda:cancelled" {
		return
	}
	m.mu.Lock()
	s := m.streams[notice.Stream]
	m.mu.Unlock()
	if s != nil {
		s.revoke(notice.ID)
	}
}

// endsLogin reports whether f says that the token has expired, as opposed to refusing a renewal.
func (m *mux) endsLogin(f filawire.Frame) bool {
	if !m.hasToken || f.Op != filawire.Error || !errors.Is(decodeError(f.Body), Unauthorized) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.pongs[f.ID] == nil
}

// drain follows the broker's Disconnect. It stops sending, and returns the unsent requests.
func (m *mux) drain(err error) []*request {
	m.mu.Lock()
	defer m.mu.Unlock()
	// Without the capability, a delivery that the client drops would use an attempt.
	if m.resume {
		m.discarded = true
		m.endStreams(err)
	}
	return m.stopSending(err)
}

// fail ends the streams, and returns the unanswered requests in the order of their frames.
func (m *mux) fail(err error) (requests []*request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.endStreams(err)
	for _, pong := range m.pongs {
		close(pong.done)
	}
	byAge := func(a, b *batch) int { return cmp.Compare(a.number, b.number) }
	for _, b := range slices.SortedFunc(maps.Values(m.sent), byAge) {
		requests = append(requests, b.requests...)
	}
	for _, r := range requests {
		r.uncertain = r.uncertain || !m.discarded
	}
	m.pongs, m.sent = nil, nil
	return append(requests, m.stopSending(err)...)
}

func (m *mux) endStreams(err error) {
	for _, s := range m.streams {
		s.ended <- err
	}
	clear(m.streams)
}

func (m *mux) stopSending(err error) (unsent []*request) {
	for _, b := range m.unsent {
		unsent = append(unsent, b.requests...)
	}
	m.err, m.unsent, m.control = err, nil, nil
	clear(m.credit)
	return unsent
}

// answer gives each request its part of the reply.
func (b *batch) answer(f filawire.Frame) error {
	op := b.frame.Op
	size := op.ResultSize()
	switch {
	case f.Op == filawire.Error:
		return decodeError(f.Body)
	case f.Op != op.Reply():
		return invalidReply(fmt.Errorf("opcode %#x does not answer %#x", f.Op, op))
	case size == 0:
		b.requests[0].reply = f.Body
		return nil
	case len(f.Body) < 4+b.items*size || binary.BigEndian.Uint32(f.Body) != uint32(b.items):
		return invalidReply(fmt.Errorf("it does not have %d results", b.items))
	}
	rest := f.Body[4:]
	for _, r := range b.requests {
		r.reply, rest = rest[:r.items*size], rest[r.items*size:]
	}
	if op == filawire.Enqueue {
		var tail struct {
			Hints []routeHint `wire:"short"`
		}
		if _, err := filawire.Decode(rest, &tail); err != nil {
			return invalidReply(err)
		}
		b.hints = tail.Hints
	}
	return nil
}

func decodeError(body []byte) error {
	refusal := new(Error)
	if _, err := filawire.Decode(body, refusal); err != nil {
		return invalidReply(err)
	}
	return refusal
}
