package main

import (
	"context"
	"fmt"
	"strings"

	"tanda.invalid/tanda/fila"
)

var keyKinds = []string{"header", "fairness_key", "attribute", "idempotency_key", "payload_hash", "headers_hash"}

var filaCommands = map[string]command{
	"fila.connect": func(ctx context.Context, a object) (object, error) {
		client, err := fila.Dial(ctx, strings.Join(a.strings("addresses"), ","), &fila.Options{
			APIKey: fila.Secret(a.string("api_key")), TLS: a.tls(), Reconnect: a.reconnect(), Resend: a.bool("resend"),
			Name: a.string("name"), PriorityHeader: a.string("priority_header"), TTLHeader: a.string("ttl_header"),
			Tracer: tracer(a), Token: token(a),
		})
		return keep(a, "client", client, err)
	},
	"trace.spans": spans,
	"fila.subscribe": func(ctx context.Context, a object) (object, error) {
		sub, err := filaClient(a).Consumer().Subscribe(ctx, a.string("queue"), &fila.SubscribeOptions{
			Prefetch: a.int("prefetch"), Throttles: each(a.objects("throttles"), throttle),
		})
		return keep(a, "sub", sub, err)
	},
	"fila.send": func(ctx context.Context, a object) (object, error) {
		if priority := a.object("message").int("priority"); priority != int(uint8(priority)) {
			return nil, fmt.Errorf("the priority %d is not a uint8", priority)
		}
		return receipt(filaClient(a).Producer().Enqueue(ctx, filaMessage(a.object("message"))))
	},
	"fila.send_batch": func(ctx context.Context, a object) (object, error) {
		results := filaClient(a).Producer().EnqueueBatch(ctx, each(a.objects("messages"), filaMessage))
		return object{"results": each(results, func(r fila.Result) object { return outcome(receipt(r.Receipt, r.Err)) })}, nil
	},
	"fila.send_many": func(ctx context.Context, a object) (object, error) {
		producer := filaClient(a).Producer()
		waits := each(each(a.objects("messages"), filaMessage), func(m fila.Message) func() object {
			pending, err := producer.EnqueueAsync(ctx, m)
			if err != nil {
				return func() object { return outcome(nil, err) }
			}
			return func() object { return outcome(receipt(pending.Wait(ctx))) }
		})
		return object{"results": each(waits, func(wait func() object) object { return wait() })}, nil
	},
	"fila.ack": func(ctx context.Context, a object) (object, error) {
		return nil, lookup[*fila.Delivery](a, "delivery").Ack(ctx)
	},
	"fila.nack": func(ctx context.Context, a object) (object, error) {
		d := lookup[*fila.Delivery](a, "delivery")
		if a["retry_after_ms"] != nil {
			return nil, d.Retry(ctx, a.ms("retry_after_ms"), a.string("error"))
		}
		return nil, d.Nack(ctx, a.string("error"))
	},
	"fila.reject": func(ctx context.Context, a object) (object, error) {
		return nil, lookup[*fila.Delivery](a, "delivery").Reject(ctx, a.string("error"))
	},
	"fila.postpone": func(ctx context.Context, a object) (object, error) {
		return nil, lookup[*fila.Delivery](a, "delivery").Postpone(ctx, a.ms("delay_ms"), a.string("text"))
	},
	"fila.cool_down": func(ctx context.Context, a object) (object, error) {
		return nil, lookup[*fila.Delivery](a, "delivery").CoolDown(ctx, a.ms("delay_ms"), a.string("text"))
	},
	"fila.extend": func(ctx context.Context, a object) (object, error) {
		expires, err := lookup[*fila.Delivery](a, "delivery").Extend(ctx, a.ms("by_ms"))
		return object{"lease_expires_at_ms": unixMS(expires)}, err
	},
}

func filaClient(a object) *fila.Client { return lookup[*fila.Client](a, "client") }

func filaMessage(a object) fila.Message {
	m := fila.Message{Queue: a.string("queue"), Payload: a.bytes("payload"), Headers: map[string]string{}}
	if value, ok := a["json"]; ok {
		m = must(fila.JSON(m.Queue, value))
	}
	for key, value := range a.object("headers") {
		m.Headers[key] = value.(string)
	}
	m.FairnessKey, m.Weight, m.Delay = a.string("fairness_key"), a.uint32("weight"), a.ms("delay_ms")
	m.IdempotencyKey, m.Priority, m.TTL = a.string("idempotency_key"), uint8(a.int("priority")), a.ms("ttl_ms")
	return m
}

func receipt(r fila.Receipt, err error) (object, error) {
	return object{"id": r.ID.String(), "duplicate": r.Duplicate}, err
}

func filaDelivery(d *fila.Delivery) object {
	return object{
		"id": d.ID.String(), "queue": d.Queue, "payload": d.Payload, "headers": d.Headers,
		"fairness_key": d.FairnessKey, "weight": d.Weight, "attempt": d.Attempt, "redrives": d.Redrives,
		"enqueued_at_ms": unixMS(d.EnqueuedAt), "leased_at_ms": unixMS(d.LeasedAt),
		"lease_expires_at_ms": unixMS(d.LeaseExpiresAt),
	}
}

func throttle(a object) fila.Throttle {
	return fila.Throttle{
		Name: a.string("name"), Key: each(a.objects("key"), keyPart),
		ExemptMissingKey: a["when_key_missing"] == "unthrottled",
		Limits:           each(a.objects("limits"), limit),
	}
}

func limit(a object) fila.Limit {
	return fila.Limit{Deliveries: uint64(a.int("max_deliveries")), Per: a.ms("window_ms")}
}

func keyPart(a object) fila.KeyPart {
	return fila.KeyPart{Kind: fila.KeyKind(a.enum("kind", keyKinds...)), Name: a.string("name")}
}
