// Package firemq is a client for FireMQ, Tanda's protocol with the exchanges, queues and publisher
// confirms of AMQP. A [Client] has one connection and is safe for concurrent use.
//
// After it loses the connection, the client reconnects and restores the exchanges, queues, bindings
// and subscriptions that it has declared, in that order. The broker delivers unsettled messages
// again, and unconfirmed publishes fail with [tanda.ErrOutcomeUnknown].
//
// A refusal is an [*Error]. The other errors wrap those of this package, of package [tanda], or of
// the context.
package firemq

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
)

// Options configures a client. The zero value is ready to use.
type Options struct {
	// TLS configures the schemes fires and wss. Nil trusts the system's certificate authorities.
	TLS *tls.Config
	// CertificateLogin logs in with the client certificate instead of a password. It needs fires.
	CertificateLogin bool
	// Token logs in with tokens instead of a password, and renews them without a reconnect.
	Token tanda.TokenFunc
	// Name identifies the client in the management API.
	Name string
	// DialTimeout limits each attempt to connect. The default is 10 s.
	DialTimeout time.Duration
	// RequestTimeout ends a connection whose broker has not answered a request in this time. It does
	// not apply to confirms, or while the broker pauses publishers. The default is 60 s.
	RequestTimeout time.Duration
	// TCPKeepAlive is the idle time after which TCP probes the broker. The default is 30 s, and a
	// negative value turns the probes off.
	TCPKeepAlive time.Duration
	// Heartbeat is the interval to propose, in whole seconds. A connection fails after two silent
	// intervals. The default is 30 s.
	Heartbeat time.Duration
	// MaxInFlight limits the unconfirmed publishes, and separately the unanswered requests. Further
	// calls wait. The default is 1,024.
	MaxInFlight int
	// Resend publishes unconfirmed messages again after a reconnect, which may duplicate them. The
	// nested values of a message's headers must then stay unchanged until its confirm.
	Resend    bool
	Reconnect tanda.Reconnect
	// Logger receives outages, failures of handlers, and errors that no call can return. Nil selects
	// [slog.Default], and a logger with [slog.DiscardHandler] discards them.
	Logger *slog.Logger
}

// Client is a connection to a virtual host that restores itself.
type Client struct {
	resend   bool
	topology *topology
	conns    *supervisor
}

// Dial connects to a URL with the scheme fire, fires (TLS), ws or wss:
//
//	fire://user:password@host:5673/vhost
//	fire://user:password@node1:5673,node2:5673,node3:5673/vhost
//	ws://user:password@host:15672/fire?vhost=name
//
// The user and the password default to guest. ctx limits only this call, and opts may be nil.
func Dial(ctx context.Context, url string, opts *Options) (*Client, error) {
	opts = cmp.Or(opts, &Options{})
	endpoints, err := parseHosts(url, opts)
	if err != nil {
		return nil, err
	}
	s, err := supervise(ctx, endpoints, opts)
	if err != nil {
		return nil, err
	}
	return &Client{resend: opts.Resend, topology: s.topology, conns: s}, nil
}

// Close waits for pending confirms and settlements, and disconnects. The broker requeues the
// unsettled deliveries. Close does not wait for a reconnect. When ctx ends, or after 10 s if ctx
// has no deadline, the remaining calls fail and Close returns the context's error.
func (c *Client) Close(ctx context.Context) error {
	ctx, cancel := link.Bounded(ctx)
	defer cancel()
	return c.conns.close(ctx)
}

// DeclareExchange creates an exchange, unless an equal one exists.
func (c *Client) DeclareExchange(ctx context.Context, e Exchange) error {
	r := e.request()
	_, err := c.call(ctx, firewire.DeclareExchange, r, func(*event) { c.topology.exchanges[e.Name] = r })
	return err
}

// CheckExchange fails with [NotFound] unless the exchange exists.
func (c *Client) CheckExchange(ctx context.Context, name string) error {
	_, err := c.call(ctx, firewire.DeclareExchange, request{Name: name, Passive: true}, nil)
	return err
}

// DeleteExchange deletes an exchange and its bindings.
func (c *Client) DeleteExchange(ctx context.Context, name string, only ...DeleteCondition) error {
	r := request{Name: name, IfUnused: slices.Contains(only, IfUnused)}
	_, err := c.call(ctx, firewire.DeleteExchange, r, func(*event) { c.topology.removeExchange(name) })
	return err
}

// DeclareQueue creates a queue, unless an equal one exists.
func (c *Client) DeclareQueue(ctx context.Context, q Queue) (QueueInfo, error) {
	r := q.request()
	e, err := c.call(ctx, firewire.DeclareQueue, r, func(e *event) { c.topology.queues[e.Name] = r })
	return QueueInfo{e.Name, e.Messages, e.Consumers}, err
}

// TemporaryQueue creates an exclusive queue with a unique name, and returns the name.
func (c *Client) TemporaryQueue(ctx context.Context) (string, error) {
	info, err := c.DeclareQueue(ctx, Queue{Transient: true, Exclusive: true})
	return info.Name, err
}

// CheckQueue describes a queue, or fails with [NotFound].
func (c *Client) CheckQueue(ctx context.Context, name string) (QueueInfo, error) {
	e, err := c.call(ctx, firewire.DeclareQueue, request{Name: name, Passive: true}, nil)
	return QueueInfo{e.Name, e.Messages, e.Consumers}, err
}

// DeleteQueue deletes a queue, and returns the number of its messages.
func (c *Client) DeleteQueue(ctx context.Context, name string, only ...DeleteCondition) (uint64, error) {
	r := request{Name: name, IfUnused: slices.Contains(only, IfUnused), IfEmpty: slices.Contains(only, IfEmpty)}
	e, err := c.call(ctx, firewire.DeleteQueue, r, func(*event) { c.topology.removeQueue(name) })
	return e.Messages, err
}

// PurgeQueue deletes the messages that are ready for delivery, and returns their number.
func (c *Client) PurgeQueue(ctx context.Context, name string) (uint64, error) {
	e, err := c.call(ctx, firewire.PurgeQueue, request{Name: name}, nil)
	return e.Messages, err
}

// Bind creates a binding.
func (c *Client) Bind(ctx context.Context, b Binding) error {
	r := b.request()
	_, err := c.call(ctx, firewire.Bind, r, func(*event) { c.topology.bindings[bindingID(r)] = r })
	return err
}

// Unbind deletes a binding.
func (c *Client) Unbind(ctx context.Context, b Binding) error {
	r := b.request()
	_, err := c.call(ctx, firewire.Unbind, r, func(*event) { c.topology.removeBinding(bindingID(r)) })
	return err
}

// call sends a request, and runs record under the topology's lock if the broker accepts it.
func (c *Client) call(ctx context.Context, op firewire.Op, r request, record func(*event)) (event, error) {
	call := &call{op: op}
	if record != nil {
		call.accepted = func(_ *session, e *event, _ []byte) { c.topology.update(func() { record(e) }) }
	}
	err := c.conns.with(ctx, func(s *session) error {
		call.header = c.topology.translate(op, r)
		return s.call(ctx, call)
	})
	if err != nil {
		return event{}, err
	}
	return call.reply, nil
}

// Publish returns once the broker has confirmed m.
func (c *Client) Publish(ctx context.Context, m Message) error {
	confirmation, err := c.PublishAsync(ctx, m)
	if err != nil {
		return err
	}
	return confirmation.Wait(ctx)
}

// PublishAsync is Publish without the wait for the confirm. It blocks while the broker pauses
// publishers, [Options.MaxInFlight] messages are unconfirmed, or there is no connection; ctx limits
// only that. The client copies m.
func (c *Client) PublishAsync(ctx context.Context, m Message) (*Confirmation, error) {
	if m.Exchange == "" && !m.AllowUnroutable {
		m.Mandatory = true
	}
	confirmation := &Confirmation{done: make(chan struct{})}
	if c.resend {
		kept := m
		kept.Body, kept.Headers = bytes.Clone(m.Body), maps.Clone(m.Headers)
		confirmation.resend = &kept
	}
	if err := c.publish(ctx, &m, confirmation); err != nil {
		return nil, err
	}
	return confirmation, nil
}

// Post publishes m without a confirm, so the caller does not learn of its loss or refusal.
func (c *Client) Post(ctx context.Context, m Message) error { return c.publish(ctx, &m, nil) }

func (c *Client) publish(ctx context.Context, m *Message, confirmation *Confirmation) error {
	if m.Expiration < 0 || !m.Timestamp.IsZero() && m.Timestamp.Unix() < 0 {
		return fmt.Errorf("%w: the expiration %v is negative, or the timestamp %v is before 1970",
			tanda.ErrInvalid, m.Expiration, m.Timestamp)
	}
	if m.Mandatory && (confirmation == nil || m.AllowUnroutable) {
		return fmt.Errorf("%w: Mandatory needs a confirm, and contradicts AllowUnroutable; "+
			"use Publish with at most one of these fields", tanda.ErrInvalid)
	}
	return c.conns.with(ctx, func(s *session) error {
		return s.publish(ctx, c.topology.address(m), m.Body, confirmation)
	})
}

// Get takes one message from a queue, or fails with [ErrEmpty]. The caller must settle it.
func (c *Client) Get(ctx context.Context, queue string) (*Delivery, error) {
	got, returned := make(chan *Delivery, 1), make(chan struct{})
	call := &call{op: firewire.Get, accepted: func(s *session, e *event, body []byte) {
		if !e.Empty {
			got <- newDelivery(s, e, body)
		}
		select {
		case <-returned:
			requeueAbandoned(got)
		default:
		}
	}}
	defer requeueAbandoned(got)
	defer close(returned)
	err := c.conns.with(ctx, func(s *session) error {
		call.header = request{Queue: c.topology.current(queue)}
		return s.call(ctx, call)
	})
	switch {
	case err != nil:
		return nil, err
	case call.reply.Empty:
		return nil, ErrEmpty
	}
	return <-got, nil
}

// requeueAbandoned returns a message that arrived as the context of its Get ended.
func requeueAbandoned(got <-chan *Delivery) {
	select {
	case d := <-got:
		d.Requeue()
	default:
	}
}
