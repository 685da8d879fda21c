package main

import (
	"context"
	"slices"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/jobs"
)

func prepareJob(ctx context.Context, a object) (object, error) {
	h := jobsOf(a)
	d := h.definition(a.string("name"))
	m, err := d.Prepare(ctx, h.client, argsOf(a.object("args")), sendOptions(a)...)
	return jobMessage(m), err
}

func sendJobMessage(ctx context.Context, a object) (object, error) {
	r, err := jobsOf(a).client.SendMessage(ctx, filaMessage(a.object("message")))
	return jobReceipt(r), err
}

func sendManyJobs(ctx context.Context, a object) (object, error) {
	h := jobsOf(a)
	entries := each(a.objects("items"), h.entry)
	results, _ := h.client.SendMany(ctx, entries...) // The results have the error too.
	return object{"results": each(results, func(it jobs.Result) object {
		return outcome(jobReceipt(it.Receipt), it.Err)
	})}, nil
}

func sendCopies(ctx context.Context, a object) (object, error) {
	h := jobsOf(a)
	if batch := a.string("batch"); batch != "" {
		items := slices.Repeat([]jobArgs{argsOf(a.object("args"))}, a.int("count"))
		return nil, h.definition(a.string("name")).SendBatch(ctx, h.client, batch, items, nil)
	}
	_, err := h.client.SendMany(ctx, each(slices.Repeat([]object{a}, a.int("count")), h.entry)...)
	return nil, err
}

func jobReceipt(r jobs.Receipt) object {
	return object{"id": r.ID.String(), "duplicate": r.Duplicate}
}

func jobMessage(m fila.Message) object {
	return object{
		"queue": m.Queue, "payload": m.Payload, "headers": m.Headers,
		"fairness_key": m.FairnessKey, "idempotency_key": m.IdempotencyKey,
	}
}
