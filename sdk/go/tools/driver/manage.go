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
	"manage.set_bucket_limits": func(ctx context.Context, a object) (object, error) {
		return nil, manager(a).SetBucketLimits(ctx, a.string("throttle"), a.strings("bucket"), each(a.objects("limits"), limit))
	},
	"manage.controls": func(ctx context.Context, a object) (object, error) {
		c, err := manager(a).Controls(ctx, a.string("queue"), manage.ControlsOptions{FairnessKey: optionalString(a, "fairness_key")})
		return object{
			"pause": pause(c.Pause), "max_in_flight": c.MaxInFlight, "max_in_flight_per_key": c.MaxInFlightPerKey,
			"messages_held": c.MessagesHeld, "fairness_keys": each(c.FairnessKeys, keyControls),
		}, err
	},
	"manage.show": func(ctx context.Context, a object) (object, error) {
		if opts := showOptions(a); opts.PayloadBytes != nil || opts.Outcome {
			return messageDetails(manager(a).ShowWith(ctx, a.string("queue"), selector(a), opts))
		}
		return messageInfo(manager(a).Show(ctx, a.string("queue"), selector(a)))
	},
	"manage.cancel": func(ctx context.Context, a object) (object, error) {
		if a.bool("forget_key") {
			opts := manage.CancelOptions{Force: a.bool("force"), ForgetKey: true}
			return messageDetails(manager(a).CancelWith(ctx, a.string("queue"), selector(a), opts))
		}
		cancel := manager(a).Cancel
		if a.bool("force") {
			cancel = manager(a).ForceCancel
		}
		return messageInfo(cancel(ctx, a.string("queue"), selector(a)))
	},
	"manage.release": func(ctx context.Context, a object) (object, error) {
		if opts := showOptions(a); opts.PayloadBytes != nil {
			return messageDetails(manager(a).ReleaseWith(ctx, a.string("queue"), selector(a), opts))
		}
		return messageInfo(manager(a).Release(ctx, a.string("queue"), selector(a)))
	},
	"manage.remove": func(ctx context.Context, a object) (object, error) {
		f := a.object("filter")
		r, err := manager(a).RemoveWith(ctx, a.string("queue"), manage.RemovalSpec{
			Filter: manage.Filter{
				State: f.string("state"), FairnessKey: optionalString(f, "fairness_key"),
				Headers: f.strings("header"), Contains: f.string("contains"), Reason: f.string("reason"),
			},
			Error: optionalString(f, "error"), DeadLetters: f.bool("dead_letters"), Origin: optionalString(f, "origin"),
			ID: optionalString(f, "id"), Force: a.bool("force"), ForgetKey: a.bool("forget_key"),
			Before:  optionalString(a, "before"),
			Options: manage.RemoveOptions{Count: a.int("count"), Rate: a.int("rate"), DryRun: a.bool("dry_run")},
		})
		return object{"matched": r.Matched, "removed": r.Removed}, err
	},
	"manage.removals": func(ctx context.Context, a object) (object, error) {
		list, err := manager(a).Removals(ctx, a.string("queue"))
		return object{"removals": each(list.Removals, removalStatus), "partial": list.Partial}, err
	},
	"manage.cancel_removal": func(ctx context.Context, a object) (object, error) {
		status, err := manager(a).CancelRemoval(ctx, a.string("queue"), a.string("removal"))
		return removalStatus(status), err
	},
	"manage.purge": func(ctx context.Context, a object) (object, error) {
		opts := manage.PurgeOptions{ForgetKey: a.bool("forget_key"), Before: optionalString(a, "before")}
		purged, err := manager(a).Purge(ctx, a.string("queue"), opts)
		return object{"purged": purged}, err
	},
	"manage.set_schedule": func(ctx context.Context, a object) (object, error) {
		s, err := manager(a).SetSchedule(ctx, a.string("queue"), a.string("name"), scheduleSpec(a))
		return schedule(s), err
	},
	"manage.delete_schedule": func(ctx context.Context, a object) (object, error) {
		return nil, manager(a).DeleteSchedule(ctx, a.string("queue"), a.string("name"))
	},
	"manage.schedules": func(ctx context.Context, a object) (object, error) {
		filter := manage.ScheduleFilter{FairnessKey: optionalString(a, "fairness_key")}
		found, err := manager(a).Schedules(ctx, a.string("queue"), filter)
		return object{"schedules": each(found, schedule)}, err
	},
}

func scheduleSpec(a object) manage.ScheduleSpec {
	m := a.object("message")
	return manage.ScheduleSpec{
		Cron: a.string("cron"), TimeZone: a.string("time_zone"), Every: a.ms("every_ms"), Spread: a.ms("spread_ms"),
		CatchUp: a.ms("catch_up_ms"), IDHeader: a.string("id_header"), Paused: a.bool("paused"), Replace: a.bool("replace"),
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

func keyControls(k manage.KeyControls) object {
	var cooldown object
	if c := k.Cooldown; c != nil {
		cooldown = object{"remaining_ms": c.Remaining.Milliseconds(), "needs_trial": c.NeedsTrial, "failures": c.Failures, "error": c.Error}
	}
	return object{
		"key": k.Key, "pause": pause(k.Pause), "cooldown": cooldown, "limit": k.Limit, "weight": k.Weight,
		"max_in_flight": k.MaxInFlight, "in_flight": k.InFlight, "waiting": k.Waiting,
	}
}

func pause(p *manage.Pause) object {
	if p == nil {
		return nil
	}
	return object{"started_at_ms": unixMS(p.StartedAt), "ends_at_ms": unixMS(p.EndsAt)}
}

func removalStatus(s manage.RemovalStatus) object {
	return object{"id": s.ID, "state": s.State, "fairness_key": s.FairnessKey, "total": s.Total, "removed": s.Removed}
}

func optionalString(a object, key string) *string { return ifSet(a[key], a.string(key)) }

func showOptions(a object) manage.ShowOptions {
	return manage.ShowOptions{PayloadBytes: ifSet(a["payload_bytes"], a.int("payload_bytes")), Outcome: a.bool("outcome")}
}

func selector(a object) manage.Selector {
	if key, ok := a["fairness_key"].(string); ok {
		return manage.ByKeys(key, a.string("message"))
	}
	selectors := []func(string) manage.Selector{manage.ByID, manage.ByIdempotencyKey, manage.ByMessageID}
	return selectors[a.enum("by", "id", "idempotency_key", "message_id")](a.string("message"))
}

func messageInfo(info manage.MessageInfo, err error) (object, error) {
	return messageDetails(manage.MessageDetails{MessageInfo: info}, err)
}

func messageDetails(info manage.MessageDetails, err error) (object, error) {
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
	var outcome object
	if o := info.Outcome; o != nil {
		outcome = object{
			"kind": o.Kind, "reason": nullable(o.Reason), "from_dead_letter_queue": o.FromDeadLetterQueue,
			"at_ms": unixMS(o.At), "summary": o.Summary,
		}
	}
	return object{"id": info.ID, "queue": info.Queue, "state": state, "events": events, "had_left": info.HadLeft, "outcome": outcome}, err
}

func nullable(text string) any {
	if text == "" {
		return nil
	}
	return text
}
