package fila

import (
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

// stream is a subscription on one connection.
type stream struct {
	deliver func(m *mux, body []byte) error
	revoke  func(ID)
	ended   chan error // Has room for the one error.
	mux     *mux
	id      uint32
	leader  string // The HTTP listener of the queue's leader, if the node forwards the subscription.
}

func (s *stream) grant(credit int) {
	s.mux.mu.Lock()
	defer s.mux.mu.Unlock()
	if s.mux.err == nil {
		s.mux.credit[s.id] += uint32(credit)
		link.Notify(s.mux.wake)
	}
}

// cancel asks the broker to stop. Deliveries that are on their way still arrive until end.
func (s *stream) cancel() {
	s.mux.post(filawire.Frame{Op: filawire.Cancel, ID: s.id})
}

func (s *stream) end(err error) {
	s.mux.mu.Lock()
	defer s.mux.mu.Unlock()
	if s.mux.streams[s.id] == s {
		delete(s.mux.streams, s.id)
		s.ended <- err
	}
}
