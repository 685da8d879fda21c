package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

// jobsHandle is a client with its definitions and workers.
type jobsHandle struct {
	client      *jobs.Client
	fake        *jobs.Fake
	sendWait    time.Duration // 0 is no limit.
	definitions sync.Map      // By name.
	returning   sync.Map      // The keys are the names of the definitions with a result.
	workers     sync.Map      // The keys are the workers.
}

func jobsOf(a object) *jobsHandle { return lookup[*jobsHandle](a, "jobs") }

func definitionOf[Args any](h *jobsHandle, name string) (*jobs.Definition[Args], bool) {
	stored, _ := h.definitions.Load(name)
	d, ok := stored.(*jobs.Definition[Args])
	return d, ok
}

func (h *jobsHandle) definition(name string) *jobs.Definition[jobArgs] {
	d, _ := definitionOf[jobArgs](h, name)
	return d
}

func (h *jobsHandle) define(a object) {
	name, backoff := a.string("name"), a.object("backoff")
	options := []jobs.Option{
		jobs.Queue(a.string("queue")), jobs.Attempts(a.int("attempts")),
		jobs.FormerNames(a.strings("former_names")...), jobs.Timeout(a.ms("timeout_ms")),
		jobs.FormerArguments(a.strings("former_arguments")...),
		jobs.Backoff(backoff.ms("initial_ms"), backoff.ms("max_ms")),
	}
	if other := a.string("on_dead_letter"); other != "" {
		d, ok := definitionOf[jobs.DeadLetter](h, other)
		if !ok {
			panic(fmt.Errorf("the compiler refuses %q, which lacks name, args and error", other))
		}
		options = append(options, jobs.OnDeadLetter(d))
	}
	switch {
	case a.bool("takes_dead_letter"):
		h.definitions.Store(name, jobs.Define[jobs.DeadLetter](name, options...))
	case a.bool("typed"):
		h.definitions.Store(name, jobs.Define[typedArgs](name, options...))
	case a.bool("unique"):
		d := jobs.Define[jobArgs](name, options...)
		h.definitions.Store(name, d.Unique(func(args jobArgs) string { return *args.Text }))
	default:
		h.definitions.Store(name, jobs.Define[jobArgs](name, options...))
	}
	if a.bool("returns") {
		h.returning.Store(name, nil)
	}
}

func (h *jobsHandle) send(ctx context.Context, a object) (jobs.Receipt, error) {
	ctx, cancel := h.limit(ctx)
	defer cancel()
	if d, ok := definitionOf[typedArgs](h, a.string("name")); ok {
		return d.Send(ctx, h.client, typedArgsOf(a.object("args")), sendOptions(a)...)
	}
	d := h.definition(a.string("name"))
	return d.Send(ctx, h.client, argsOf(a.object("args")), sendOptions(a)...)
}

func (h *jobsHandle) sendBatch(ctx context.Context, a object) error {
	ctx, cancel := h.limit(ctx)
	defer cancel()
	var final *jobs.Final
	if f := a.object("final"); f != nil {
		final = h.definition(f.string("name")).Final(argsOf(f.object("args")))
		if f.bool("always") {
			final = final.Always()
		}
	}
	d, items := h.definition(a.string("name")), each(a.objects("items"), argsOf)
	options := sendOptions(a)
	if a.bool("keyed") {
		options = append(options, jobs.IdempotencyKey("k"))
	}
	return d.SendBatch(ctx, h.client, a.string("batch"), items, final, options...)
}

func (h *jobsHandle) entry(a object) jobs.Entry {
	return h.definition(a.string("name")).Entry(argsOf(a.object("args")), sendOptions(a)...)
}

func (h *jobsHandle) limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if h.sendWait == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, h.sendWait)
}

func (h *jobsHandle) Close(ctx context.Context) error {
	for w := range h.workers.Range {
		w.(*jobsWorker).stop()
	}
	return h.client.Close(ctx)
}

var jobsCommands = map[string]command{
	"jobs.open": func(_ context.Context, a object) (object, error) {
		opts := &jobs.Options{
			APIKey: fila.Secret(a.string("api_key")), TLS: a.tls(), VHost: a.string("vhost"),
			FilaAddrs: strings.Join(a.strings("addresses"), ","),
		}
		if a.bool("middleware") {
			opts.Middleware = []jobs.Middleware{letterMiddleware("a"), letterMiddleware("b")}
		}
		if tenant, ok := a["middleware_tenant"].(string); ok {
			opts.Middleware = append(opts.Middleware, tenantMiddleware(tenant))
		}
		if a.bool("fake") {
			fake := jobs.NewFake(opts.Middleware...)
			return keep(a, "jobs", &jobsHandle{client: fake.Client, fake: fake}, nil)
		}
		client, err := jobs.NewClient(a.string("url"), opts)
		return keep(a, "jobs", &jobsHandle{client: client, sendWait: a.ms("wait_ms")}, err)
	},
	"jobs.define": func(_ context.Context, a object) (_ object, err error) {
		defer func() { err, _ = recover().(error) }()
		jobsOf(a).define(a)
		return nil, nil
	},
	"jobs.send": func(ctx context.Context, a object) (object, error) {
		r, err := jobsOf(a).send(ctx, a)
		return object{"id": r.ID.String(), "duplicate": r.Duplicate, "handle": r.TrackingID}, err
	},
	"jobs.message": func(ctx context.Context, a object) (object, error) {
		d := jobsOf(a).definition(a.string("name"))
		m, err := d.Message(ctx, argsOf(a.object("args")), sendOptions(a)...)
		return jobMessage(m), err
	},
	"jobs.prepare":      prepareJob,
	"jobs.send_message": sendJobMessage,
	"jobs.send_many":    sendManyJobs,
	"jobs.send_copies":  sendCopies,
	"jobs.send_batch": func(ctx context.Context, a object) (object, error) {
		return nil, jobsOf(a).sendBatch(ctx, a)
	},
	"jobs.batch_counts": func(ctx context.Context, a object) (object, error) {
		counts, err := namedBatch(a).Counts(ctx)
		if counts.State == "" {
			return object{"batch": nil}, err
		}
		return object{"batch": jobBatch(counts)}, err
	},
	"jobs.cancel_batch": func(ctx context.Context, a object) (object, error) {
		cancelled, err := namedBatch(a).Cancel(ctx)
		return object{"cancelled": cancelled}, err
	},
	"jobs.schedule": func(ctx context.Context, a object) (object, error) {
		h := jobsOf(a)
		d, args := h.definition(a.string("name")), argsOf(a.object("args"))
		return nil, d.Schedule(ctx, h.client, a.string("schedule"), timesOf(a), args, sendOptions(a)...)
	},
	"jobs.set_schedules": func(ctx context.Context, a object) (object, error) {
		h := jobsOf(a)
		entries := each(a.objects("schedules"), func(s object) jobs.ScheduleEntry {
			d, args := h.definition(s.string("name")), argsOf(s.object("args"))
			return d.ScheduleEntry(s.string("schedule"), timesOf(s), args, sendOptions(s)...)
		})
		deleted, err := h.client.SetSchedules(ctx, a.string("application"), entries...)
		return object{"deleted": deleted}, err
	},
	"jobs.queue": func(_ context.Context, a object) (object, error) {
		rate := a.object("rate")
		return nil, jobsOf(a).client.Queue(a.string("name"), jobs.Limits{
			Rate:             jobs.Rate{Limit: rate.int("limit"), Per: rate.ms("per_ms"), EachTenant: rate["each"] == "tenant"},
			RunningPerTenant: a.int("running_per_tenant"),
		})
	},
	"jobs.apply_queues": func(ctx context.Context, a object) (object, error) {
		return nil, jobsOf(a).client.ApplyQueues(ctx)
	},
	"jobs.list": func(ctx context.Context, a object) (object, error) {
		d := jobsOf(a).definition(a.string("name"))
		list := d.Waiting
		if a["state"] == "failed" {
			list = d.Failed
		}
		found, err := list(ctx, jobsOf(a).client, 1000)
		return object{"jobs": each(found, func(j jobs.Listed[jobArgs]) object {
			job := object{"id": j.ID, "args": j.Args, "tenant": j.Tenant}
			if j.Error != "" {
				job["error"] = j.Error
			}
			return job
		})}, err
	},
	"jobs.close": func(ctx context.Context, a object) (object, error) {
		return nil, jobsOf(a).Close(ctx)
	},
}

func timesOf(a object) manage.ScheduleSpec {
	return manage.ScheduleSpec{Cron: a.string("cron"), Every: a.ms("every_ms"), Spread: a.ms("spread_ms")}
}

func sendOptions(a object) (options []jobs.SendOption) {
	for key, option := range map[string]jobs.SendOption{
		"tenant":          jobs.Tenant(a.string("tenant")),
		"delay_ms":        jobs.Delay(a.ms("delay_ms")),
		"priority":        jobs.Priority(uint8(a.int("priority"))),
		"ttl_ms":          jobs.TTL(a.ms("ttl_ms")),
		"cost":            jobs.Cost(get[float64](a, "cost")),
		"idempotency_key": jobs.IdempotencyKey(a.string("idempotency_key")),
		"track":           jobs.Track(),
	} {
		if a[key] != nil && a[key] != false {
			options = append(options, option)
		}
	}
	for name, value := range a.object("headers") {
		options = append(options, jobs.Header(name, value.(string)))
	}
	return options
}
