package firemq

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"tanda.invalid/tanda/internal/firewire"
)

// topology records the requests that declared what a client must restore after a reconnect. It
// knows each queue by the name that the application first saw.
type topology struct {
	mu                          sync.RWMutex
	exchanges, queues, bindings map[string]request
	renamed                     map[string]string // The broker's name for a server-named queue.
}

func newTopology() *topology {
	return &topology{
		exchanges: map[string]request{},
		queues:    map[string]request{},
		bindings:  map[string]request{},
		renamed:   map[string]string{},
	}
}

// current returns the broker's name for a queue.
func (t *topology) current(queue string) string {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if name, ok := t.renamed[queue]; ok {
		return name
	}
	return queue
}

// translate gives a request the broker's name for its queue.
func (t *topology) translate(op firewire.Op, r request) request {
	r.Queue = t.current(r.Queue)
	if op == firewire.DeclareQueue || op == firewire.DeleteQueue || op == firewire.PurgeQueue {
		r.Name = t.current(r.Name)
	}
	return r
}

// address returns the header of a message, with the broker's names for queues.
func (t *topology) address(m *Message) *publish {
	h := &publish{
		Exchange: m.Exchange, Key: m.Key, Mandatory: m.Mandatory, Persistent: !m.Transient,
		Properties: m.Properties, Headers: m.Headers,
	}
	if m.Exchange == "" {
		h.Key = t.current(m.Key)
	}
	h.Properties.ReplyTo = t.current(m.ReplyTo)
	return h
}

// update runs change, which may use the maps and the methods below.
func (t *topology) update(change func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change()
}

// bindingID relies on fmt, which sorts maps and prints integers of all widths alike.
func bindingID(b request) string {
	return fmt.Sprintf("%q %q %q %q %v", b.Exchange, b.Key, b.Queue, b.ToExchange, b.Args)
}

func (t *topology) removeExchange(name string) {
	delete(t.exchanges, name)
	t.removeBindings(func(b request) bool { return b.Exchange == name || b.ToExchange == name })
}

func (t *topology) removeQueue(name string) {
	delete(t.queues, name)
	delete(t.renamed, name)
	t.removeBindings(func(b request) bool { return b.Queue == name })
}

func (t *topology) removeBindings(match func(request) bool) {
	for id, b := range t.bindings {
		if match(b) {
			t.removeBinding(id)
		}
	}
}

// removeBinding also removes an auto-delete exchange that has lost its last binding.
func (t *topology) removeBinding(id string) {
	removed, ok := t.bindings[id]
	delete(t.bindings, id)
	source := removed.Exchange
	if ok && t.exchanges[source].AutoDelete && !slices.ContainsFunc(
		slices.Collect(maps.Values(t.bindings)), func(b request) bool { return b.Exchange == source },
	) {
		t.removeExchange(source)
	}
}
