package jobs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"sync/atomic"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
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
	// list yields the jobs of one name that are in the queue, or for Failed in its dead-letter
	// queue.
	list(
		ctx context.Context, queue, name string, state State,
	) iter.Seq2[manage.PeekedMessage, error]
	reports() reportStore
	runs() runStore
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
	return c.backend.schedules().putList(ctx, list)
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
	initial := originOf(m)
	var sent atomic.Pointer[fila.Message] // A middleware may continue in another goroutine.
	send := c.middleware.wrapSend(func(ctx context.Context, m fila.Message) (fila.Receipt, error) {
		m.FairnessKey = cmp.Or(keptTenant, m.FairnessKey)
		m = initial.reconcile(m)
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
