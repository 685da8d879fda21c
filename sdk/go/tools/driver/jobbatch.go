package main

import (
	"context"

	"tanda.invalid/tanda/jobs"
	"tanda.invalid/tanda/manage"
)

var jobBatchCommands = map[string]command{
	"manage.send_job_batch": func(ctx context.Context, a object) (object, error) {
		messages := each(a.objects("messages"), filaMessage)
		b, err := manager(a).SendJobBatch(ctx, filaClient(a).Producer(), jobBatchID(a), messages, finalJob(a.object("then")))
		return jobBatch(b), err
	},
	"manage.close_job_batch": func(ctx context.Context, a object) (object, error) {
		opts := manage.CloseJobBatchOptions{Then: finalJob(a.object("then")), AllowEmpty: a.bool("allow_empty")}
		b, err := manager(a).CloseJobBatch(ctx, jobBatchID(a), opts)
		return jobBatch(b), err
	},
	"manage.job_batch": func(ctx context.Context, a object) (object, error) {
		b, err := manager(a).JobBatch(ctx, jobBatchID(a))
		return jobBatch(b), err
	},
	"manage.cancel_job_batch": func(ctx context.Context, a object) (object, error) {
		cancel := manager(a).CancelJobBatch
		if a.bool("block") {
			cancel = manager(a).BlockJobBatch
		}
		b, err := cancel(ctx, jobBatchID(a))
		return jobBatch(b), err
	},
	"manage.job_batches": func(ctx context.Context, a object) (object, error) {
		filter := manage.JobBatchFilter{FairnessKey: optionalString(a, "fairness_key"), State: a.string("state")}
		found, err := manager(a).JobBatches(ctx, a.string("queue"), filter)
		return object{"batches": each(found, jobBatch)}, err
	},
}

func jobBatchID(a object) manage.JobBatchID {
	return manage.JobBatchID{Queue: a.string("queue"), FairnessKey: a.string("fairness_key"), Name: a.string("name")}
}

func finalJob(a object) *manage.FinalJob {
	if a == nil {
		return nil
	}
	m := filaMessage(a)
	return &manage.FinalJob{Queue: m.Queue, Payload: m.Payload, Headers: m.Headers, ContentType: a.string("content_type"), Always: a.bool("always")}
}

func jobBatch(b manage.JobBatch) object {
	var final object
	if job := b.FinalJob; job != nil {
		final = object{"queue": job.Queue, "state": job.State, "error": nullable(job.Error)}
	}
	return object{
		"name": b.Name, "fairness_key": b.FairnessKey, "state": b.State, "total": b.Total, "pending": b.Pending,
		"completed": b.Completed, "failed": b.Failed, "removed": b.Removed, "created_at_ms": unixMS(b.CreatedAt),
		"final_job": final, "changed": b.Changed,
	}
}

func namedBatch(a object) jobs.NamedBatch {
	h := jobsOf(a)
	return h.definition(a.string("name")).Batch(h.client, a.string("batch"), a.string("tenant"))
}

func finishedBatch(b *jobs.FinishedBatch) object {
	if b == nil {
		return nil
	}
	return object{"name": b.Name, "completed": b.Completed, "failed": b.Failed, "removed": b.Removed}
}
