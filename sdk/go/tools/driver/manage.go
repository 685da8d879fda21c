package main

import (
	"context"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

var manageCommands = map[string]command{
	"manage.open": func(_ context.Context, a object) (object, error) {
		client, err := manage.New(a.string("url"), &manage.Options{
			APIKey: fila.Secret(a.string("api_key")), Username: a.string("username"),
			Password: fila.Secret(a.string("password")), VHost: a.string("vhost"), TLS: a.tls(), Token: token(a),
		})
		return keep(a, "manager", client, err)
	},
	"manage.ensure_queue": func(ctx context.Context, a object) (object, error) {
		ensure := manager(a).EnsureQueue
		if a.bool("update") {
			ensure = manager(a).ApplyQueue
		}
		created, err := ensure(ctx, a.string("queue"), manage.Settings(a.object("settings")))
		return object{"created": created}, err
	},
	"manage.pause": func(ctx context.Context, a object) (object, error) {
		if key, ok := a["fairness_key"].(string); ok {
			return nil, manager(a).PauseKey(ctx, a.string("queue"), key, a.ms("duration_ms"))
		}
		return nil, manager(a).Pause(ctx, a.string("queue"), a.ms("duration_ms"))
	},
	"manage.resume": func(ctx context.Context, a object) (object, error) {
		if key, ok := a["fairness_key"].(string); ok {
			return nil, manager(a).ResumeKey(ctx, a.string("queue"), key)
		}
		return nil, manager(a).Resume(ctx, a.string("queue"))
	},
	"manage.limit_key": func(ctx context.Context, a object) (object, error) {
		limits := manage.KeyLimits{Limit: override(a, "limit"), Weight: override(a, "weight")}
		return nil, manager(a).LimitKey(ctx, a.string("queue"), a.string("fairness_key"), limits)
	},
	"manage.show": func(ctx context.Context, a object) (object, error) {
		return messageInfo(manager(a).Show(ctx, a.string("queue"), selector(a)))
	},
	"manage.cancel": func(ctx context.Context, a object) (object, error) {
		cancel := manager(a).Cancel
		if a.bool("force") {
			cancel = manager(a).ForceCancel
		}
		return messageInfo(cancel(ctx, a.string("queue"), selector(a)))
	},
	"manage.release": func(ctx context.Context, a object) (object, error) {
		return messageInfo(manager(a).Release(ctx, a.string("queue"), selector(a)))
	},
	"manage.remove": func(ctx context.Context, a object) (object, error) {
		f := a.object("filter")
		r, err := manager(a).Remove(ctx, a.string("queue"), manage.Filter{
			State: f.string("state"), FairnessKey: ifSet(f["fairness_key"], f.string("fairness_key")),
			Headers: f.strings("header"), Contains: f.string("contains"), Reason: f.string("reason"),
		}, &manage.RemoveOptions{Count: a.int("count"), Rate: a.int("rate"), DryRun: a.bool("dry_run")})
		return object{"matched": r.Matched, "removed": r.Removed}, err
	},
	"manage.set_schedule": func(ctx context.Context, a object) (object, error) {
		s, err := manager(a).SetSchedule(ctx, a.string("queue"), a.string("name"), scheduleSpec(a))
		return schedule(s), err
	},
	"manage.delete_schedule": func(ctx context.Context, a object) (object, error) {
		return nil, manager(a).DeleteSchedule(ctx, a.string("queue"), a.string("name"))
	},
	"manage.schedules": func(ctx context.Context, a object) (object, error) {
		filter := manage.ScheduleFilter{FairnessKey: ifSet(a["fairness_key"], a.string("fairness_key"))}
		found, err := manager(a).Schedules(ctx, a.string("queue"), filter)
		return object{"schedules": each(found, schedule)}, err
	},
}

func scheduleSpec(a object) manage.ScheduleSpec {
	m := a.object("message")
	return manage.ScheduleSpec{
		Cron: a.string("cron"), TimeZone: a.string("time_zone"), Every: a.ms("every_ms"), Spread: a.ms("spread_ms"),
		CatchUp: a.ms("catch_up_ms"), IDHeader: a.string("id_header"), Paused: a.bool("paused"),
		Message: manage.ScheduledMessage{
			Payload: m.bytes("payload"), FairnessKey: m.string("fairness_key"), Headers: m.object("headers"),
			ContentType: m.string("content_type"), TTL: m.ms("ttl_ms"), Weight: m.uint32("weight"), Priority: uint8(m.int("priority")),
		},
	}
}

func schedule(s manage.Schedule) object {
	var missed object
	if s.Missed != nil {
		missed = object{"time": unixMS(s.Missed.Time), "cause": s.Missed.Cause, "error": s.Missed.Error}
	}
	m := s.Message
	return object{
		"name": s.Name, "cron": s.Cron, "time_zone": s.TimeZone, "every_ms": s.Every.Milliseconds(),
		"spread_ms": s.Spread.Milliseconds(), "catch_up_ms": s.CatchUp.Milliseconds(), "id_header": s.IDHeader,
		"paused": s.Paused, "next_times": each(s.NextTimes, unixMS), "last_time": unixMS(s.LastTime), "missed": missed,
		"warnings": s.Warnings,
		"message": object{
			"payload": m.Payload, "fairness_key": m.FairnessKey, "headers": m.Headers, "content_type": m.ContentType,
			"ttl_ms": m.TTL.Milliseconds(), "weight": m.Weight, "priority": m.Priority,
		},
	}
}

func manager(a object) *manage.Client { return lookup[*manage.Client](a, "manager") }

func override(a object, key string) int {
	if value, ok := a[key]; ok && value == nil {
		return manage.None
	}
	return a.int(key)
}

func selector(a object) manage.Selector {
	selectors := []func(string) manage.Selector{manage.ByID, manage.ByIdempotencyKey, manage.ByMessageID}
	return selectors[a.enum("by", "id", "idempotency_key", "message_id")](a.string("message"))
}

func messageInfo(info manage.MessageInfo, err error) (object, error) {
	var state any
	if info.Message != nil {
		state = info.Message.State
	}
	events := each(info.History.Events, func(e manage.Event) object {
		return object{
			"event": e.Kind, "attempt": e.Attempt, "consumer": nullable(e.Consumer),
			"connection": nullable(e.Connection), "error": nullable(e.Error), "reason": nullable(e.Reason),
		}
	})
	return object{"id": info.ID, "queue": info.Queue, "state": state, "events": events}, err
}

func nullable(text string) any {
	if text == "" {
		return nil
	}
	return text
}
