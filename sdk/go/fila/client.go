// Package fila is a client for Fila, Tanda's protocol for work queues with leases.
//
// [Dial] returns a [Client], whose [Producer], [Consumer] and [Admin] correspond to the three
// permissions of an API key. All of them are safe for concurrent use. Concurrent enqueues and
// settlements share frames, but none waits for others to arrive.
//
// The client reconnects, follows the leaders of a cluster, and retries requests that an overloaded
// or leaderless node has refused. Later messages to the same queue wait for the retry.
//
// A refusal is an [*Error]. The other errors wrap those of package [tanda], or of the context.
package fila

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/hook"
	"tanda.invalid/tanda/internal/link"
)

// Options configures a client. The zero value is ready to use.
type Options struct {
	APIKey Secret
	// Token logs in with tokens instead, and renews them without a reconnect.
	Token tanda.TokenFunc
	// Name identifies the client in lists of connections and in histories. It has at most 255 bytes.
	// The default is HOST:PID.
	Name string
	// TLS turns TLS on, for all nodes.
	TLS *tls.Config
	// DialTimeout limits each attempt to connect to a node. The default is 10 s.
	DialTimeout time.Duration
	// RequestTimeout ends a connection whose broker has not answered a request in this time. It does
	// not apply to a redrive or a move. The default is 60 s.
	RequestTimeout time.Duration
	// TCPKeepAlive is the idle time after which TCP probes the broker. The default is 30 s, and a
	// negative value turns the probes off.
	TCPKeepAlive time.Duration
	// KeepAlive is how long a node may be silent, despite pings, before the client leaves it. The
	// default is 5 s in a cluster, and otherwise 30 s.
	KeepAlive time.Duration
	// MaxInFlight limits the unanswered enqueue requests, and separately all other requests. Further
	// calls wait. The default is 1,024.
	MaxInFlight int
	// Resend repeats an enqueue whose outcome is unknown if the message has an idempotency key.
	Resend    bool
	Reconnect tanda.Reconnect
	// Logger receives outages, failures of handlers, and errors that no call can return. Nil selects
	// [slog.Default], and a logger with [slog.DiscardHandler] discards them.
	Logger *slog.Logger
	// Tracer creates spans. Nil turns tracing off.
	Tracer Tracer
	// PriorityHeader and TTLHeader replace the default headers for [Message.Priority] and [Message.TTL].
	PriorityHeader, TTLHeader string
}

// Client has at most one connection to each node of a broker.
type Client struct {
	tracer        Tracer
	pool          *pool
	requests      *dispatcher
	subscriptions link.Group
	leases        leaseTable
}

func init() {
	hook.StartRoutingWorker = Consumer.startRoutingWorker
	hook.ConnectedAddr = func(c *Client) string { return c.pool.homeAddr() }
}

// Dial connects to the first node that serves. addrs is a "host:port", or a comma-separated
// list of a cluster's nodes. ctx limits only this call, and opts may be nil.
func Dial(ctx context.Context, addrs string, opts *Options) (*Client, error) {
	return newClient(ctx, addrs, nil, *cmp.Or(opts, &Options{}))
}

// DialURL is Dial through the broker's HTTP port, whose connections it upgrades to Fila. url has
// the form http(s)://[user:password@]host:port[,host:port][/prefix], and a password without a user
// is an API key. The credentials in opts replace those in url. An empty vhost selects the login's
// default virtual host. The client connects to a queue's leader only if url names it.
func DialURL(ctx context.Context, url, vhost string, opts *Options) (*Client, error) {
	u, err := link.ParseURL(url)
	if err != nil {
		return nil, err
	}
	own := *cmp.Or(opts, &Options{})
	if u.TLS {
		own.TLS = cmp.Or(own.TLS, &tls.Config{})
	} else if own.TLS != nil {
		return nil, fmt.Errorf("%w: TLS has no effect on an http URL; use https", tanda.ErrInvalid)
	}
	return newClient(ctx, strings.Join(u.Hosts, ","), &upgrade{u, vhost}, own)
}

// defaultName shortens the host, so that the process ID fits within maxName.
func defaultName() string {
	host, _ := os.Hostname() // The process ID is useful even without a host.
	id := fmt.Sprintf(":%d", os.Getpid())
	return strings.ToValidUTF8(host[:min(len(host), maxName-len(id))], "") + id
}

func newClient(ctx context.Context, addrs string, upgrade *upgrade, opts Options) (*Client, error) {
	opts.Name = cmp.Or(opts.Name, defaultName())
	if len(opts.Name) > maxName {
		return nil, fmt.Errorf("%w: Name has %d bytes, above the limit of %d", tanda.ErrInvalid, len(opts.Name), maxName)
	}
	if opts.APIKey != "" && opts.Token != nil {
		return nil, fmt.Errorf("%w: the credentials are ambiguous; set APIKey or Token", tanda.ErrInvalid)
	}
	pool := newPool(opts, upgrade)
	tracer := guardTracer(opts.Tracer, pool.Log)
	c := &Client{tracer: tracer, pool: pool, requests: newDispatcher(pool, opts.MaxInFlight)}
	if err := pool.start(ctx, addrs, c.requests); err != nil {
		return nil, err
	}
	return c, nil
}

// Producer returns the handle that enqueues messages.
func (c *Client) Producer() Producer { return Producer{c} }

// Consumer returns the handle that receives messages.
func (c *Client) Consumer() Consumer { return Consumer{c} }

// Admin returns the handle that manages queues, API keys and the cluster.
func (c *Client) Admin() Admin { return Admin{c.requests} }

// Close closes the subscriptions, waits for the replies to pending requests, and disconnects. It
// does not wait for a reconnect. When ctx ends, or after 10 s if ctx has no deadline, the remaining
// requests fail and Close returns the context's error.
//
// Stop workers first, because their handlers cannot settle messages after Close.
func (c *Client) Close(ctx context.Context) error {
	ctx, cancel := link.Bounded(ctx)
	defer cancel()
	c.pool.beginClose(tanda.ErrClosed)
	// Subscriptions come first, because they requeue their buffered deliveries.
	c.subscriptions.Close(ctx)
	err := c.requests.pending.Close(ctx)
	c.pool.close(ctx)
	c.subscriptions.Close(context.Background())
	return err
}
