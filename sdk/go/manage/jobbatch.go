package manage

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"time"

	"tanda.invalid/tanda/fila"
)

// batchWindow limits the unconfirmed jobs of a batch, and so the memory of their requests.
const batchWindow = 1024

// JobBatchID identifies a job batch. FairnessKey is "" for jobs without one.
type JobBatchID struct{ Queue, FairnessKey, Name string }

// JobBatch is the progress of a batch.
type JobBatch struct {
	Name        string
	FairnessKey string `json:"fairness_key"`
	// State is "open", "closed", "finished", "failed" or "cancelled".
	State string
	// Total is the sum of the other four counts.
	Total, Pending, Completed, Failed, Removed uint64
	CreatedAt                                  time.Time
	FinalJob                                   *FinalJobStatus `json:"final_job"`
	// Changed means that this call has closed or cancelled the batch.
	Changed bool

	_ struct{}
}

// FinalJob is the job that the broker stores once all jobs have completed. It has the batch's tenant.
type FinalJob struct {
	Queue       string
	Payload     []byte
	Headers     map[string]string
	ContentType string
	// Always stores the job even if others have failed or were removed.
	Always bool

	_ struct{}
}

// FinalJobStatus is the progress of a final job.
type FinalJobStatus struct {
	// State is "planned", "waiting", "stored" or "dropped". Error says why the queue has refused a waiting job.
	Queue, State, Error string

	_ struct{}
}

// CloseJobBatchOptions configures [Client.CloseJobBatch].
type CloseJobBatchOptions struct {
	Then *FinalJob
	// AllowEmpty lets an unknown batch finish at once, without jobs.
	AllowEmpty bool

	duplicates map[string]string // The idempotency keys, by the IDs of the originals.
	_          struct{}
}

// JobBatchFilter selects the batches that match every field that is set.
type JobBatchFilter struct {
	// FairnessKey is a pointer, because "" is the key of jobs without one.
	FairnessKey *string
	State       string

	_ struct{}
}

// check fails unless all messages can join the batch. header is the queue's batch-header.
func (id JobBatchID) check(messages []fila.Message, header string) error {
	if header == "" {
		return &Error{http.StatusConflict, NoBatchHeader, fmt.Sprintf(
			"the queue %q has no batch-header; set one to use job batches", id.Queue)}
	}
	for _, m := range messages {
		name, ok := m.Headers[header]
		if !ok {
			name = id.Name
		}
		for _, field := range []struct{ name, have, want string }{
			{"queue", m.Queue, id.Queue},
			{"fairness key", cmp.Or(m.FairnessKey, id.FairnessKey), id.FairnessKey},
			{"batch header", name, id.Name},
		} {
			if field.have != field.want {
				return invalid("a job's %s is %q; it must match the batch's %q", field.name, field.have, field.want)
			}
		}
	}
	return nil
}

// jobs returns copies of the messages that have the batch's header and fairness key.
func (id JobBatchID) jobs(messages []fila.Message, header string) []fila.Message {
	jobs := make([]fila.Message, len(messages))
	for i, m := range messages {
		headers := map[string]string{header: id.Name}
		maps.Copy(headers, m.Headers)
		m.Headers, m.FairnessKey = headers, id.FairnessKey
		jobs[i] = m
	}
	return jobs
}

func (o CloseJobBatchOptions) request() any {
	body := map[string]any{"allow_empty": o.AllowEmpty}
	if o.Then != nil {
		body["then"] = finalJobRequest(o.Then)
	}
	if len(o.duplicates) > 0 {
		body["duplicates"] = o.duplicates
	}
	return body
}

func finalJobRequest(job *FinalJob) any {
	return struct {
		Queue       string            `json:"queue"`
		Payload     string            `json:"payload"`
		Encoding    string            `json:"payload_encoding"`
		Headers     map[string]string `json:"headers,omitempty"`
		ContentType string            `json:"content_type,omitempty"`
		IsStrict    bool              `json:"only_if_completed,omitzero"`
	}{
		job.Queue, base64.StdEncoding.EncodeToString(job.Payload), "base64", job.Headers,
		job.ContentType, !job.Always,
	}
}

type jobBatchResponse struct {
	JobBatch
	CreatedAt timestamp `json:"created_at_ms"`
}

func (r jobBatchResponse) batch() JobBatch {
	r.JobBatch.CreatedAt = r.CreatedAt.time()
	return r.JobBatch
}

type jobBatchPage struct {
	Batches    []jobBatchResponse
	NextCursor *string `json:"next_cursor"`
}
