// Package jobs sends and runs named, typed jobs.
//
// [Define] creates a [Definition], whose Send takes a [Client], and whose Handle takes a [Worker].
// A job is an ordinary message: its payload is the arguments as a JSON object, and its header
// [NameHeader] has the name. Workers in other languages can therefore run it.
//
// The errors are those of packages [fila] and [manage].
package jobs

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/manage"
)

// Definition describes a job whose arguments have the type Args. It is safe for concurrent use.
type Definition[Args any] struct {
	policy
	uniqueKey func(Args) string
}

// Define creates a definition, without I/O. Args must encode as a JSON object. If it has the method
// Validate() error, an error from that method refuses a send, and fails a run permanently.
//
// Define panics if the name is empty or an option is invalid.
func Define[Args any](name string, options ...Option) *Definition[Args] {
	d := &Definition[Args]{name: name, queue: "jobs"}
	for _, apply := range options {
		apply(&d.policy)
	}
	if err := d.check(); err != nil {
		panic(fmt.Errorf("jobs: the definition of %q: %w", name, err))
	}
	return d
}

// Unique returns a copy of d whose jobs run one at a time if they have the same tenant and key. Of
// those that are sent while one is ready, running or retrying, only the latest runs next.
func (d *Definition[Args]) Unique(key func(Args) string) *Definition[Args] {
	uniqueQueues.Store(d.queue, nil)
	return &Definition[Args]{d.policy, key}
}

// Send returns once the broker has stored the job. It creates a missing queue, and refuses an
// option that the queue would ignore.
func (d *Definition[Args]) Send(
	ctx context.Context, client *Client, args Args, options ...SendOption,
) (Receipt, error) {
	m, err := d.Message(ctx, args, options...)
	if err != nil {
		return Receipt{}, err
	}
	return client.send(ctx, m, "")
}

// Prepare passes a job through the client's middleware without sending it, so that an outbox can
// store it for [Client.SendMessage].
func (d *Definition[Args]) Prepare(
	ctx context.Context, client *Client, args Args, options ...SendOption,
) (fila.Message, error) {
	m, err := d.Message(ctx, args, options...)
	if err != nil {
		return m, err
	}
	return client.middleware.prepare(ctx, m)
}

// Message is [Definition.Prepare] for code that has no client, and so no middleware.
func (d *Definition[Args]) Message(
	ctx context.Context, args Args, options ...SendOption,
) (fila.Message, error) {
	return d.message(args, newSendOptions(ctx, options))
}

func (d *Definition[Args]) message(args Args, o sendOptions) (fila.Message, error) {
	m, err := encode(d.queue, args)
	if err = cmp.Or(o.err, err); err != nil {
		return fila.Message{}, link.Invalid(fmt.Errorf("the job %q: %w", d.name, err))
	}
	o.apply(&m, d.name)
	if d.onDeadLetter != nil {
		m.Headers[onDeadLetterHeader] = d.onDeadLetter.name
	}
	if d.uniqueKey != nil {
		m.Headers[uniqueHeader] = scopeOf(m).key(d.uniqueKey(args))
	}
	return m, nil
}

// SendBatch sends a job for each item, and closes their batch. final comes from [Definition.Final],
// and may be nil. With [IdempotencyKey], each job's key ends with its index, so the call is safe to
// repeat. If the batch was cancelled, the error matches [ErrBatchCancelled].
func (d *Definition[Args]) SendBatch(
	ctx context.Context, client *Client, name string, items []Args, final *Final,
	options ...SendOption,
) error {
	o := newSendOptions(ctx, append(slices.Clip(options), Batch(name)))
	b := batch{id: manage.JobBatchID{Queue: d.queue, FairnessKey: o.tenant, Name: name}}
	b.jobs = make([]fila.Message, 0, len(items))
	key := o.key
	for i, args := range items {
		if key != "" {
			o.key = fmt.Sprint(key, "/", i)
		}
		m, err := d.message(args, o)
		if err != nil {
			return fmt.Errorf("item %d: %w", i, err)
		}
		if err := b.add(ctx, m, client.middleware); err != nil {
			return err
		}
	}
	if final != nil {
		m, err := final.message(o.tenant)
		if err != nil {
			return err
		}
		b.always = final.always
		if err := b.setFinal(ctx, m, client.middleware); err != nil {
			return err
		}
	}
	if err := b.adoptTenant(); err != nil {
		return err
	}
	return client.backend.sendBatch(ctx, b)
}

// Final is the job that the broker stores once all others have completed. It has the batch's tenant.
type Final struct {
	message func(tenant string) (fila.Message, error)
	always  bool
}

// Always returns a final job that also runs if others have failed or were removed.
func (f *Final) Always() *Final { return &Final{f.message, true} }

// Final returns an argument for [Definition.SendBatch].
func (d *Definition[Args]) Final(args Args) *Final {
	return &Final{message: func(tenant string) (fila.Message, error) {
		return d.message(args, sendOptions{tenant: tenant})
	}}
}

// Schedule creates or changes a schedule, which stores the job at the times in spec. The job
// replaces spec.Message, and the middleware decides its tenant. An unchanged schedule keeps its
// state, so an application can call this at every start.
//
// A queue's schedules share their names. Schedule fails with [manage.ScheduleTaken] if the name
// belongs to another tenant or job.
func (d *Definition[Args]) Schedule(
	ctx context.Context, client *Client, name string, spec manage.ScheduleSpec, args Args,
	options ...SendOption,
) error {
	s, err := d.ScheduleEntry(name, spec, args, options...).build(ctx, client.middleware)
	if err != nil {
		return err
	}
	return client.backend.schedules().put(ctx, s)
}

// ScheduleEntry returns the arguments of [Definition.Schedule] for [Client.SetSchedules], which
// reports their errors.
func (d *Definition[Args]) ScheduleEntry(
	name string, spec manage.ScheduleSpec, args Args, options ...SendOption,
) ScheduleEntry {
	return ScheduleEntry{func(ctx context.Context, middleware chain) (schedule, error) {
		m, err := d.Message(ctx, args, options...)
		if err == nil && (m.Delay != 0 || m.IdempotencyKey != "") {
			err = invalid("the schedule %q cannot use Delay, IdempotencyKey or Track; remove it", name)
		}
		if err == nil {
			m, err = middleware.withTenant(ctx, m)
		}
		return schedule{name, spec, m, d.names()}, err
	}}
}

// Handle registers the job's handler. Its error has the same meaning as that of a [fila.Handler],
// unless it comes from [Run.ContinueWith]. The job's result is null; see [Definition.Returns].
// Call Handle before [Worker.Run]. It panics if the queue already has a handler for the name.
func (d *Definition[Args]) Handle(worker *Worker, handler func(context.Context, *Job[Args]) error) {
	if handler == nil {
		panic(link.ErrNilHandler)
	}
	d.handle(worker, func(ctx context.Context, job *Job[Args]) (any, error) {
		return nil, handler(ctx, job)
	})
}

func (d *Definition[Args]) handle[R any](
	worker *Worker, handler func(context.Context, *Job[Args]) (R, error),
) {
	worker.add(&d.policy, func(ctx context.Context, run *Run) error {
		job := &Job[Args]{Run: *run}
		err := decode(&d.policy, run.Delivery.Payload, &job.Args)
		if _, ok := err.(*unknownArgument); ok {
			worker.client.warnOfPostponement(run.Delivery, err)
			return postponeUnknown(err)
		} else if err != nil {
			return err
		}
		result, err := handler(ctx, job)
		return run.finish(ctx, worker.client.middleware, result, err)
	})
}

// Waiting returns up to limit jobs that have not ended and are not running.
func (d *Definition[Args]) Waiting(
	ctx context.Context, client *Client, limit int,
) ([]Listed[Args], error) {
	return list[Args](ctx, client, &d.policy, Waiting, limit)
}

// Failed returns up to limit jobs from the dead-letter queue.
func (d *Definition[Args]) Failed(
	ctx context.Context, client *Client, limit int,
) ([]Listed[Args], error) {
	return list[Args](ctx, client, &d.policy, Failed, limit)
}

// Sent returns the jobs that fake has recorded, including those that it has run.
func (d *Definition[Args]) Sent(fake *Fake) (sent []Job[Args]) {
	for _, m := range fake.Messages() {
		if m.Queue == d.queue && m.Headers[NameHeader] == d.name {
			job := Job[Args]{Name: d.name, Tenant: m.FairnessKey, Delivery: delivery(m)}
			if err := decode(&d.policy, m.Payload, &job.Args); err != nil {
				panic(fmt.Errorf("jobs: no worker could run the job %q: %w", d.name, err))
			}
			sent = append(sent, job)
		}
	}
	return sent
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", tanda.ErrInvalid, fmt.Sprintf(format, args...))
}
