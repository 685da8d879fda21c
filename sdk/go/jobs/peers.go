package jobs

import (
	"maps"
	"slices"
	"sync"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
)

// peers has the routers of a client's running workers, so that a job reaches the worker that has
// its handler, whichever has received it.
type peers struct {
	mu      sync.RWMutex
	byQueue map[string][]*router
}

// join warns if another worker of the queue has other handlers.
func (p *peers) join(r *router) {
	p.mu.Lock()
	differs := slices.ContainsFunc(p.byQueue[r.queue], func(other *router) bool {
		return !other.pool.IsStopping() &&
			!maps.EqualFunc(other.routes, r.routes, func(route, route) bool { return true })
	})
	if p.byQueue == nil {
		p.byQueue = map[string][]*router{}
	}
	p.byQueue[r.queue] = append(p.byQueue[r.queue], r)
	p.mu.Unlock()
	if differs {
		r.log.Warn("workers with different handlers share a queue, so the backlog of one can delay "+
			"the other; give the jobs of one worker another queue", "queue", r.queue)
	}
}

func (p *peers) leave(r *router) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.byQueue[r.queue] = slices.DeleteFunc(p.byQueue[r.queue], func(it *router) bool { return it == r })
}

// route prefers the receiver, which also postpones a job that no worker can run.
func (p *peers) route(receiver *router, d *fila.Delivery) link.Route[*fila.Delivery] {
	name := d.Headers[NameHeader]
	if !receiver.has(name) {
		p.mu.RLock()
		defer p.mu.RUnlock()
		for _, other := range p.byQueue[receiver.queue] {
			if other.has(name) && !other.pool.IsStopping() {
				return other.route(d)
			}
		}
	}
	return receiver.route(d)
}
