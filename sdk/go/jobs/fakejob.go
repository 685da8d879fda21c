package jobs

import (
	"context"
	"encoding/json/jsontext"
	"maps"
	"strings"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/internal/jsontype"
	"tanda.invalid/tanda/manage"
)

// fakeJob is a job of a [Fake], whose mutex guards it.
type fakeJob struct {
	fila.Message
	id           fila.ID
	state        State
	progress     jsontext.Value
	result       storedResult
	failure      string
	stop         context.CancelCauseFunc // Cancels the running handler.
	isPart       bool
	hasFreedKey  bool
	continuation *fakeBatch
	partOf       *fakeBatch // For the final job of a continuation, the batch with the parts.
	depth        int        // The continuations that have led to the job.
}

func (j *fakeJob) report() Report {
	report := Report{State: j.state}
	switch {
	case j.continuation != nil && j.state == Completed:
		report = j.continuation.report()
	case j.state == Running:
		report.Progress = j.progress
	case j.state == Failed:
		report.Error = j.failure
	case j.state == Completed && j.result.JSON == nil && j.result.WhyMissing == "":
		report.ResultError = "the job was acknowledged without a result; send it with Track"
	case j.state == Completed:
		report.Result, report.ResultError = j.result.JSON, j.result.WhyMissing
	}
	report.ID = j.id.String()
	return report
}

// cancel reports whether the job or its continuation had not ended.
func (j *fakeJob) cancel() bool {
	hasEffect := j.continuation != nil && j.continuation.cancel()
	if j.state.isFinal() {
		return hasEffect
	}
	if j.state = Cancelled; j.stop != nil {
		j.stop(fila.ErrLeaseLost)
	}
	return true
}

// deadLetter returns the failed job as a handler of NAME.dlq gets it.
func (j *fakeJob) deadLetter() *fakeJob {
	m := j.Message
	m.Headers = maps.Clone(m.Headers)
	delete(m.Headers, onDeadLetterHeader)
	m.Headers["x-dead-letter-reason"] = "rejected"
	m.Headers["x-dead-letter-source"] = m.Queue
	m.Headers["x-dead-letter-error"] = j.failure
	m.Queue += ".dlq"
	return &fakeJob{Message: m, id: j.id, state: Waiting}
}

// onDeadLetter returns the job that [OnDeadLetter] has named.
func (j *fakeJob) onDeadLetter() fila.Message {
	args := DeadLetter{Name: j.Headers[NameHeader], Error: j.failure}
	if jsontext.Value(j.Payload).IsValid() {
		args.Args = j.Payload
	}
	payload, _ := jsontype.Marshal(args) // The failure is UTF-8, and the arguments are valid.
	headers := maps.Clone(j.Headers)
	maps.DeleteFunc(headers, func(name, _ string) bool {
		return strings.HasPrefix(name, "tanda-") || strings.HasPrefix(name, "x-batch")
	})
	headers[NameHeader] = j.Headers[onDeadLetterHeader]
	return fila.Message{
		Queue: j.Queue, FairnessKey: j.FairnessKey, Headers: headers, Payload: payload,
	}
}

// peeked reads only fields that never change.
func (j *fakeJob) peeked() manage.PeekedMessage {
	m := manage.PeekedMessage{ID: j.id.String(), Payload: j.Payload, FairnessKey: j.FairnessKey}
	if source, ok := j.Headers["x-dead-letter-source"]; ok {
		text := j.Headers["x-dead-letter-error"]
		m.DeadLetter = &manage.DeadLetter{Reason: "rejected", Error: text, Queue: source}
	}
	return m
}

func (j *fakeJob) delivery() *fila.Delivery {
	d := delivery(j.Message)
	d.ID = j.id
	return d
}

func delivery(m fila.Message) *fila.Delivery {
	d := fila.NewRecorder(m.Payload).Delivery
	d.Queue, d.Headers, d.FairnessKey = m.Queue, maps.Clone(m.Headers), m.FairnessKey
	return d
}
