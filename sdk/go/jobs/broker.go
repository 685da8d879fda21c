package jobs

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"iter"
	"log/slog"
	"os"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// broker stores jobs through a Fila client and a management client.
type broker struct {
	api     *manage.Client
	fila    *connection
	queues  *queues
	watches *watches
	peers   peers
	log     *slog.Logger
	stop    context.CancelCauseFunc
}

func newBroker(url string, opts Options) (*broker, error) {
	if opts.VHost != "" && opts.FilaAddrs != "" {
		return nil, invalid("a Fila listener cannot select the virtual host %q; remove FilaAddrs, "+
			"or replace VHost with an API key that is bound to it", opts.VHost)
	}
	url = cmp.Or(url, os.Getenv("TANDA_URL"), "http://127.0.0.1:15672")
	u, err := link.ParseURL(url)
	if err != nil {
		return nil, err
	}
	httpOpts := httpOptions(u, opts)
	api, err := manage.New(u.Base(u.Hosts...), httpOpts)
	if err != nil {
		return nil, err
	}
	if u.TLS {
		opts.TLS = cmp.Or(opts.TLS, &tls.Config{})
	}
	alive, stop := context.WithCancelCause(context.Background())
	conn := &connection{alive: alive, opts: fila.Options{
		APIKey: httpOpts.APIKey, Token: opts.Token, TLS: opts.TLS, Name: opts.Name,
		Logger: opts.Logger, Resend: true,
	}}
	conn.dial = func(ctx context.Context, o *fila.Options) (*fila.Client, error) {
		if opts.FilaAddrs != "" {
			return fila.Dial(ctx, opts.FilaAddrs, o)
		}
		return fila.DialURL(ctx, url, opts.VHost, o)
	}
	followAddr(api, conn.addr)
	queues := &queues{api: api, alive: alive, timeout: outageWait, limits: newDeclaredLimits()}
	log := link.Limited(cmp.Or(opts.Logger, slog.Default()))
	return &broker{
		api: api, fila: conn, queues: queues, watches: &watches{api: api, alive: alive},
		log: log, stop: stop,
	}, nil
}

func httpOptions(u link.URL, opts Options) *manage.Options {
	o := &manage.Options{
		APIKey: opts.APIKey, Token: opts.Token, VHost: opts.VHost, Logger: opts.Logger,
	}
	if u.TLS || opts.FilaAddrs == "" {
		o.TLS = opts.TLS
	}
	switch {
	case o.APIKey != "" || o.Token != nil:
	case u.User != "":
		o.Username, o.Password = u.User, fila.Secret(u.Password)
	default:
		o.APIKey = fila.Secret(cmp.Or(u.Password, os.Getenv("TANDA_API_KEY")))
	}
	return o
}

func (b *broker) send(ctx context.Context, m fila.Message) (receipt fila.Receipt, err error) {
	client, err := b.fila.getForSend(ctx)
	if err != nil {
		return receipt, err
	}
	err = b.queues.ensure(ctx, m.Queue, func() error {
		adapted, err := b.adapt(ctx, m)
		if err == nil {
			receipt, err = client.Producer().Enqueue(ctx, adapted)
		}
		return err
	})
	return receipt, err
}

func (b *broker) sendBatch(ctx context.Context, batch batch) error {
	client, err := b.fila.getForSend(ctx)
	if err != nil {
		return err
	}
	var final *manage.FinalJob
	if batch.final != nil {
		if final, err = b.finalJob(ctx, batch); err != nil {
			return err
		}
	}
	return b.queues.ensure(ctx, batch.id.Queue, func() error {
		jobs, err := b.adaptAll(ctx, batch.jobs)
		if err != nil {
			return err
		}
		return outlast(ctx, precedesBatch, func() error {
			closed, err := b.api.SendJobBatch(ctx, client.Producer(), batch.id, jobs, final)
			if closed.State == "cancelled" {
				return batch.cancelled()
			}
			return err
		})
	})
}

// finalJob creates and checks the job's queue. The broker would report a missing one only after it
// has stored the other jobs.
func (b *broker) finalJob(ctx context.Context, batch batch) (*manage.FinalJob, error) {
	m := *batch.final
	if err := b.queues.ensureExists(ctx, m.Queue); err != nil {
		return nil, err
	}
	final := &manage.FinalJob{Queue: m.Queue, Payload: m.Payload, Always: batch.always}
	return final, b.queues.require(ctx, m.Queue, func(s manage.JobSettings) (err error) {
		if !s.HasReports && !batch.always {
			return invalid("the broker would run the final job %q even if other jobs fail; %s, or "+
				"accept that with Final.Always in SendBatch", m.Headers[NameHeader], upgradeBroker)
		}
		final.Headers, err = headersFor(m, s)
		return err
	})
}

// precedesBatch reports whether err is a temporary refusal of the request that comes before a
// batch's jobs. SendJobBatch wraps every later error.
func precedesBatch(err error) bool {
	refusal, ok := err.(*manage.Error)
	return ok && refusal.Retryable()
}

func (b *broker) batchCounts(ctx context.Context, id manage.JobBatchID) (manage.JobBatch, error) {
	counts, err := b.api.JobBatch(ctx, id)
	if errors.Is(err, manage.BatchNotFound) || errors.Is(err, manage.QueueNotFound) {
		return manage.JobBatch{}, nil
	}
	return counts, err
}

func (b *broker) cancelBatch(ctx context.Context, id manage.JobBatchID) (bool, error) {
	var blocked manage.JobBatch
	// A block must precede the first job, which would create the queue.
	err := b.queues.ensure(ctx, id.Queue, func() (err error) {
		blocked, err = b.api.BlockJobBatch(ctx, id)
		return err
	})
	if errors.Is(err, manage.BatchFinished) {
		return false, nil
	}
	return blocked.Changed, err
}

func (b *broker) reports() reportStore     { return brokerReports{b} }
func (b *broker) runs() runStore           { return brokerRuns{b} }
func (b *broker) schedules() scheduleStore { return brokerSchedules{b} }

func (b *broker) list(
	ctx context.Context, queue, name string, state State,
) iter.Seq2[manage.PeekedMessage, error] {
	if state == Failed {
		var err error
		if queue, err = b.queues.deadLetterQueue(ctx, queue); err != nil {
			return func(yield func(manage.PeekedMessage, error) bool) {
				yield(manage.PeekedMessage{}, err)
			}
		}
	}
	headers := map[string]string{NameHeader: name}
	opts := manage.PeekOptions{Headers: headers, PayloadBytes: new(maxListedPayload)}
	return b.api.Peek(ctx, queue, opts)
}

// adapt gives m the headers that its queue reads, and refuses a queue that does not suit it.
func (b *broker) adapt(ctx context.Context, m fila.Message) (adapted fila.Message, err error) {
	adapted = m
	err = b.queues.require(ctx, m.Queue, func(s manage.JobSettings) (err error) {
		adapted.Headers, err = headersFor(m, s)
		return err
	})
	return adapted, err
}

func (b *broker) adaptAll(
	ctx context.Context, jobs []fila.Message,
) (adapted []fila.Message, err error) {
	adapted = make([]fila.Message, 0, len(jobs))
	for _, m := range jobs {
		if m, err = b.adapt(ctx, m); err != nil {
			return nil, err
		}
		adapted = appendJob(adapted, m)
	}
	return adapted, nil
}

func (b *broker) close(ctx context.Context) error {
	b.stop(tanda.ErrClosed)
	defer b.api.Close()
	return b.fila.close(ctx)
}
