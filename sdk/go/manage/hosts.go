package manage

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// hosts remembers with which of a URL's hosts a request starts.
type hosts struct {
	addrs []string
	// answered has the time of each host's latest response, or nil.
	answered []atomic.Pointer[time.Time]
	// connected returns the address of a Fila connection to the same broker, or "". It may be nil.
	connected func() string

	mu       sync.Mutex
	first    int
	followed string // The last result of connected.
}

// start returns the index of the host that has worked last, for HTTP or for Fila.
func (h *hosts) start() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.connected == nil {
		return h.first
	}
	if addr := h.connected(); addr != "" && addr != h.followed {
		h.followed = addr
		if index := h.find(addr); index >= 0 {
			h.first = index
		}
	}
	return h.first
}

// find ignores the port unless a host has the same one, because a Fila listener has its own.
func (h *hosts) find(addr string) int {
	if index := slices.Index(h.addrs, addr); index >= 0 {
		return index
	}
	name, _, _ := net.SplitHostPort(addr)
	return slices.IndexFunc(h.addrs, func(other string) bool {
		otherName, _, _ := net.SplitHostPort(other)
		return otherName == name
	})
}

func (h *hosts) worked(index int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.first = index
}

func (h *hosts) failed(index int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.first == index {
		h.first = (index + 1) % len(h.addrs)
	}
}
