package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"tanda.invalid/tanda/firemq"
)

var fireCommands = map[string]command{
	"fire.connect": func(ctx context.Context, a object) (object, error) {
		client, err := firemq.Dial(ctx, a.string("url"), &firemq.Options{
			Name: a.string("name"), TLS: a.tls(), Reconnect: a.reconnect(), Resend: a.bool("resend"),
			Heartbeat: time.Duration(a.int("heartbeat_s")) * time.Second, Token: token(a),
		})
		return keep(a, "client", client, err)
	},
	"fire.subscribe": func(ctx context.Context, a object) (object, error) {
		sub, err := fire(a).Subscribe(ctx, a.string("queue"), &firemq.SubscribeOptions{Prefetch: a.int("prefetch")})
		return keep(a, "sub", sub, err)
	},
	"fire.declare_exchange": func(ctx context.Context, a object) (object, error) {
		return nil, fire(a).DeclareExchange(ctx, firemq.Exchange{
			Name: a.string("name"), Type: a.string("type"), Transient: a["durable"] == false,
			AutoDelete: a.bool("auto_delete"), Internal: a.bool("internal"), Args: table(a.object("args")),
		})
	},
	"fire.check_exchange": func(ctx context.Context, a object) (object, error) {
		return nil, fire(a).CheckExchange(ctx, a.string("name"))
	},
	"fire.delete_exchange": func(ctx context.Context, a object) (object, error) {
		return nil, fire(a).DeleteExchange(ctx, a.string("name"), conditions(a)...)
	},
	"fire.declare_queue": func(ctx context.Context, a object) (object, error) {
		return queueInfo(fire(a).DeclareQueue(ctx, firemq.Queue{
			Name: a.string("name"), Transient: a["durable"] == false, Exclusive: a.bool("exclusive"),
			AutoDelete: a.bool("auto_delete"), Args: table(a.object("args")),
		}))
	},
	"fire.check_queue": func(ctx context.Context, a object) (object, error) {
		return queueInfo(fire(a).CheckQueue(ctx, a.string("name")))
	},
	"fire.delete_queue": func(ctx context.Context, a object) (object, error) {
		n, err := fire(a).DeleteQueue(ctx, a.string("name"), conditions(a)...)
		return object{"messages": n}, err
	},
	"fire.purge_queue": func(ctx context.Context, a object) (object, error) {
		n, err := fire(a).PurgeQueue(ctx, a.string("name"))
		return object{"messages": n}, err
	},
	"fire.bind":   func(ctx context.Context, a object) (object, error) { return nil, fire(a).Bind(ctx, binding(a)) },
	"fire.unbind": func(ctx context.Context, a object) (object, error) { return nil, fire(a).Unbind(ctx, binding(a)) },
	"fire.publish": func(ctx context.Context, a object) (object, error) {
		if a["confirm"] == false {
			return nil, fire(a).Post(ctx, fireMessage(a.object("message")))
		}
		return nil, fire(a).Publish(ctx, fireMessage(a.object("message")))
	},
	"fire.publish_many": func(ctx context.Context, a object) (object, error) {
		waits := each(a.objects("messages"), func(m object) func(context.Context) error {
			confirmation, err := fire(a).PublishAsync(ctx, fireMessage(m))
			if err != nil {
				return func(context.Context) error { return err }
			}
			return confirmation.Wait
		})
		results := each(waits, func(wait func(context.Context) error) object { return outcome(nil, wait(ctx)) })
		return object{"results": results}, nil
	},
	"fire.get": func(ctx context.Context, a object) (object, error) {
		d, err := fire(a).Get(ctx, a.string("queue"))
		if errors.Is(err, firemq.ErrEmpty) {
			return object{"empty": true}, nil
		}
		return fireDelivery(d, err)
	},
	"fire.ack": func(_ context.Context, a object) (object, error) {
		return nil, lookup[*firemq.Delivery](a, "delivery").Ack()
	},
	"fire.nack": func(_ context.Context, a object) (object, error) {
		d := lookup[*firemq.Delivery](a, "delivery")
		if a.bool("requeue") {
			return nil, d.Requeue()
		}
		return nil, d.Reject()
	},
}

func fire(a object) *firemq.Client { return lookup[*firemq.Client](a, "client") }

func conditions(a object) (only []firemq.DeleteCondition) {
	if a.bool("if_unused") {
		only = append(only, firemq.IfUnused)
	}
	if a.bool("if_empty") {
		only = append(only, firemq.IfEmpty)
	}
	return only
}

func queueInfo(q firemq.QueueInfo, err error) (object, error) {
	return object{"name": q.Name, "messages": q.Messages, "consumers": q.Consumers}, err
}

func binding(a object) firemq.Binding {
	return firemq.Binding{
		Exchange: a.string("exchange"), Key: a.string("key"), Queue: a.string("queue"),
		ToExchange: a.string("to_exchange"), Args: table(a.object("args")),
	}
}

func fireMessage(a object) firemq.Message {
	p := a.object("props")
	m := firemq.Message{
		Exchange: a.string("exchange"), Key: a.string("key"), Body: a.bytes("body"),
		Mandatory: a.bool("mandatory"), AllowUnroutable: a["mandatory"] == false,
		Transient: a["persistent"] == false, Headers: table(a.object("headers")),
		ContentType: p.string("content_type"), ContentEncoding: p.string("content_encoding"),
		CorrelationID: p.string("correlation_id"), ReplyTo: p.string("reply_to"),
		MessageID: p.string("message_id"), Type: p.string("type"), UserID: p.string("user_id"),
		AppID: p.string("app_id"), Expiration: p.ms("expiration"), Priority: uint8(p.int("priority")),
	}
	if p["timestamp"] != nil {
		m.Timestamp = time.Unix(int64(p.int("timestamp")), 0)
	}
	return m
}

func fireDelivery(d *firemq.Delivery, err error) (object, error) {
	if err != nil {
		return nil, err
	}
	headers := object{}
	for key, value := range d.Headers {
		headers[key] = typed(value)
	}
	return object{
		"delivery": number(d), "exchange": d.Exchange, "key": d.Key, "body": d.Body,
		"redelivered": d.Redelivered, "headers": headers,
		"props": object{
			"content_type": d.ContentType, "content_encoding": d.ContentEncoding,
			"correlation_id": d.CorrelationID, "reply_to": d.ReplyTo, "message_id": d.MessageID,
			"type": d.Type, "user_id": d.UserID, "app_id": d.AppID, "priority": d.Priority,
			"expiration": d.Expiration.Milliseconds(), "timestamp": unixMS(d.Timestamp) / 1000,
		},
	}, nil
}

func table(a object) firemq.Table {
	if a == nil {
		return nil
	}
	t := firemq.Table{}
	for key, value := range a {
		t[key] = untyped(value)
	}
	return t
}

// untyped converts a typed value of the driver protocol to a value of the SDK.
func untyped(value any) any {
	if items, ok := value.([]any); ok {
		return each(items, untyped)
	}
	wrapper, _ := value.(map[string]any)
	switch a := object(wrapper); {
	case a["int"] != nil:
		if n, err := strconv.ParseInt(a.string("int"), 10, 64); err == nil {
			return n
		}
		return must(strconv.ParseUint(a.string("int"), 10, 64))
	case a["float"] != nil:
		return a["float"]
	case a["bytes"] != nil:
		return a.bytes("bytes")
	case a["map"] != nil:
		entries := map[any]any{}
		for _, pair := range get[[]any](a, "map") {
			entries[untyped(pair.([]any)[0])] = untyped(pair.([]any)[1])
		}
		return entries
	}
	return value
}

func typed(value any) any {
	switch value := value.(type) {
	case int64, uint64:
		return object{"int": fmt.Sprint(value)}
	case float64:
		return object{"float": value}
	case []byte:
		return object{"bytes": value}
	case []any:
		return each(value, typed)
	case map[string]any:
		pairs := []any{}
		for key, item := range value {
			pairs = append(pairs, []any{key, typed(item)})
		}
		return object{"map": pairs}
	}
	return value
}
