package jobs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// Options configures a client. The zero value is ready to use.
type Options struct {
	// APIKey or Token replaces the URL's login. Without any of them, the client reads
	// TANDA_API_KEY.
	APIKey fila.Secret
	Token  tanda.TokenFunc
	// VHost defaults to the virtual host of the login.
	VHost string
	// TLS has the certificates for an https URL and for FilaAddrs.
	TLS *tls.Config
	// FilaAddrs is a list as for [fila.Dial], for a broker without HTTP upgrades. These connections
	// use TLS if TLS is set or the URL has https. They accept no user, and the API key decides
	// their virtual host, so NewClient refuses VHost with this option.
	FilaAddrs string
	// Name identifies the client in lists of connections and in histories. The default is HOST:PID.
	Name string
	// Middleware wraps sends and runs. The first is the outermost.
	Middleware []Middleware
	// Logger receives outages and failures of handlers. Nil selects [slog.Default].
	Logger *slog.Logger

	_ struct{}
}

// Client sends and tracks jobs. It connects at its first use, and is safe for concurrent use.
type Client struct {
	backend    backend
	broker     *broker // Nil in a fake.
	middleware chain
	limits     *declaredLimits
}

// backend is a [broker], or the recorder of a [Fake].
type backend interface {
	send(ctx context.Context, m fila.Message) (fila.Receipt, error)
	sendBatch(ctx context.Context, b batch) error
	batchCounts(ctx context.Context, id manage.JobBatchID) (manage.JobBatch, error)
	cancelBatch(ctx context.Context, id manage.JobBatchID) (bool, error)
	status(ctx context.Context, job trackedJob) (State, error)
	schedules() scheduleStore
}

// Receipt confirms that the broker has stored a job.
type Receipt struct {
	fila.Receipt
	// TrackingID is empty unless the job was sent with [Track] or [IdempotencyKey].
	TrackingID TrackingID

	_ struct{}
}

var errNoBroker = invalid("the client of a fake has no broker; use Fake.Drain and Definition.Sent")

// NewClient does no I/O. url locates the broker's HTTP port as for [fila.DialURL]. If it is empty,
// the client uses TANDA_URL, or else http://127.0.0.1:15672. opts may be nil.
func NewClient(url string, opts *Options) (*Client, error) {
	opts = cmp.Or(opts, &Options{})
	b, err := newBroker(url, *opts)
	if err != nil {
		return nil, err
	}
	return &Client{b, b, opts.Middleware, b.queues.limits}, nil
}

// SendMessage is [Definition.Send] for a result of [Definition.Prepare]. The middleware wraps the
// send, but a message that has a tenant keeps it.
func (c *Client) SendMessage(ctx context.Context, m fila.Message) (Receipt, error) {
	if m.Headers[NameHeader] == "" {
		return Receipt{}, invalid("the header %s is missing; use Definition.Prepare", NameHeader)
	}
	if _, ok := m.Headers[uniqueHeader]; ok { // A relay need not know the definition.
		uniqueQueues.Store(m.Queue, nil)
	}
	m.Headers = maps.Clone(m.Headers)
	return c.send(ctx, m, m.FairnessKey)
}

// Status needs the grant to consume from the job's queue and from its dead-letter queue. The queue
// remembers a job for its dedup-window.
func (c *Client) Status(ctx context.Context, id TrackingID) (State, error) {
	job, err := id.parse()
	if err != nil {
		return Unknown, err
	}
	return c.backend.status(ctx, job)
}

// Wait returns the final state of a tracked job, which may be [Unknown]. It polls [Client.Status],
// also through an outage. Limit it with [context.WithTimeout]. If ctx ends, Wait returns the last
// known state with an error that wraps the context's cause, and the job continues.
func (c *Client) Wait(ctx context.Context, id TrackingID) (State, error) {
	known, latest := Unknown, "the broker has not answered"
	for polls := 0; ; polls++ {
		switch state, err := c.Status(ctx, id); {
		case err == nil && state != Waiting && state != Running:
			return state, nil
		case err == nil:
			known, latest = state, "it is still "+string(state)
		case ctx.Err() != nil:
		case tanda.Retryable(err):
			latest = "the last request failed: " + err.Error()
		default:
			return known, err
		}
		delay := link.Backoff(20*time.Millisecond, time.Second, polls)
		if err := link.Sleep(ctx, delay); err != nil {
			return known, fmt.Errorf("the job has not ended: %w; %s", err, latest)
		}
	}
}

// Cancel removes a job, and reports false if the job is gone. It fails with [manage.MessageLeased]
// while the job runs.
func (c *Client) Cancel(ctx context.Context, id TrackingID) (bool, error) {
	return c.CancelWith(ctx, id, manage.CancelOptions{})
}

// ForceCancel is Cancel, but also removes a running job, whose worker then cancels the handler.
func (c *Client) ForceCancel(ctx context.Context, id TrackingID) (bool, error) {
	return c.CancelWith(ctx, id, manage.CancelOptions{Force: true})
}

// CancelWith is Cancel with options. Without ForgetKey, the queue ignores a later job with the same
// idempotency key.
func (c *Client) CancelWith(
	ctx context.Context, id TrackingID, opts manage.CancelOptions,
) (bool, error) {
	job, err := id.parse()
	if err != nil {
		return false, err
	} else if c.broker == nil {
		return false, errNoBroker
	}
	selector, err := c.broker.selector(ctx, job)
	if err == nil {
		_, err = c.broker.api.CancelWith(ctx, job.queue, selector, opts)
	}
	return err == nil, unlessGone(err)
}

// SetSchedules sets all schedules of an application. Call it in a deployment, and not in a worker.
//
// It deletes the schedules that an earlier call with this application has set and that entries
// lacks, and returns their names. It adopts a schedule of no application that has the same name
// and job, and no other tenant. Any other schedule with a listed name fails the call before it
// changes anything. Repeating the call neither skips nor repeats an occurrence.
func (c *Client) SetSchedules(
	ctx context.Context, application string, entries ...ScheduleEntry,
) (deleted []string, _ error) {
	list, err := newScheduleList(ctx, application, entries, c.middleware)
	if err != nil {
		return nil, err
	}
	return list.apply(ctx, c.backend.schedules())
}

// Manage returns a management client with the same URL and login. It is nil for a fake.
func (c *Client) Manage() *manage.Client {
	if c.broker == nil {
		return nil
	}
	return c.broker.api
}

// Close waits for pending sends as [fila.Client.Close] does, and disconnects. Stop workers first.
func (c *Client) Close(ctx context.Context) error {
	if c.broker == nil {
		return nil
	}
	return c.broker.close(ctx)
}

// send lets the middleware decide the tenant, unless keptTenant has one.
func (c *Client) send(ctx context.Context, m fila.Message, keptTenant string) (Receipt, error) {
	initial := scopeOf(m)
	var sent atomic.Pointer[fila.Message] // A middleware may continue in another goroutine.
	send := c.middleware.wrapSend(func(ctx context.Context, m fila.Message) (fila.Receipt, error) {
		m.FairnessKey = cmp.Or(keptTenant, m.FairnessKey)
		m = initial.rescope(m)
		sent.Store(&m)
		return c.backend.send(ctx, m)
	})
	receipt, err := send(ctx, m)
	if err != nil {
		return Receipt{}, fmt.Errorf("sending the job %q: %w", initial.name, err)
	}
	// A key that a middleware has replaced would give an ID that no SDK reads.
	if last := sent.Load(); last != nil && trackingID(*last).isValid() {
		m = *last
	}
	return Receipt{Receipt: receipt, TrackingID: trackingID(m)}, nil
}

func unlessGone(err error) error {
	if errors.Is(err, manage.MessageNotFound) || errors.Is(err, manage.QueueNotFound) {
		return nil
	}
	return err
}
