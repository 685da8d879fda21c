package jobs

import (
	"context"
	"errors"
	"strings"
	"testing"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

var (
	splitJob = Define[note]("split").Returns[string]()
	partJob  = Define[note]("part", Queue("parts")).Returns[string]()
	mergeJob = Define[struct{}]("merge").Returns[string]()
)

// continueWith returns the parent's result or error, and the first error of a handler.
func continueWith(t *testing.T, parts []Entry, then Entry) (result string, err, drained error) {
	fake := NewFake()
	worker := NewWorker(fake.Client, nil)
	splitJob.Handle(worker, func(_ context.Context, job *Job[note]) (string, error) {
		return "ignored", job.ContinueWith(parts, then)
	})
	partJob.Handle(worker, func(_ context.Context, job *Job[note]) (string, error) {
		if job.Args.Text == "fails" {
			return "", errEmpty
		} else if job.Args.Text == "continues" {
			return "", job.ContinueWith(nil, then)
		}
		return strings.ReplaceAll(job.Args.Text, "malformed", "\xff") + job.Tenant, nil
	})
	mergeJob.Handle(worker, func(ctx context.Context, job *Job[struct{}]) (all string, _ error) {
		for text, err := range job.PartResults(ctx, partJob) {
			if err != nil {
				return "", err
			}
			all += text
		}
		return all + ".", nil
	})
	sent, _ := splitJob.Send(t.Context(), fake.Client, note{"x"}, Tenant("t"), Track())
	drained = fake.Drain(t.Context(), worker)
	result, err = splitJob.Result(t.Context(), fake.Client, sent.TrackingID)
	return result, err, drained
}

func partsOf(texts ...string) (parts []Entry) {
	for _, text := range texts {
		parts = append(parts, partJob.Entry(note{text}))
	}
	return parts
}

func TestAParentHasTheOutcomeOfItsContinuation(t *testing.T) {
	for want, parts := range map[string][]Entry{
		"1t2t.": partsOf("1", "2"),
		`the job has failed: continuing the job "part": a part cannot`: partsOf("continues"),

		".":                             nil,
		"the job has failed: the text":  partsOf("1", "fails"),
		"the job has failed: part 1: t": partsOf("1", "malformed"),
	} {
		got, err, _ := continueWith(t, parts, mergeJob.Entry(struct{}{}))
		if err != nil {
			got = err.Error()
		}
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAWrongContinuationFailsPermanently(t *testing.T) {
	part, then := partJob.Entry(note{"x"}), mergeJob.Entry(struct{}{})
	for reason, jobs := range map[string][2]Entry{
		`the tenant "other"`:       {partJob.Entry(note{"x"}, Tenant("other")), then},
		`"parts" and "jobs"`:       {splitJob.Entry(note{"x"}), then},
		`"part" has its own idemp`: {partJob.Entry(note{"x"}, Track()), then},
		`"merge" has its own idem`: {part, mergeJob.Entry(struct{}{}, Track())},
		"cannot have the Delay":    {part, mergeJob.Entry(struct{}{}, Delay(1))},
		"job 2 is empty":           {part, {}},
		errEmpty.Error():           {partJob.Entry(note{}), then},
	} {
		_, _, err := continueWith(t, append(partsOf("1"), jobs[0]), jobs[1])
		if !errors.Is(err, fila.ErrPermanent) || !strings.Contains(err.Error(), reason) {
			t.Error(reason, err)
		}
	}
}

func TestOnlyALastingRefusalOfAContinuationIsPermanent(t *testing.T) {
	for answer, want := range map[string]fila.SettlementKind{
		`200 {"closed":true}`:                            fila.Acked,
		`400 {"error":{"code":"invalid"}}`:               fila.Rejected,
		`409 {"error":{"code":"continuation_conflict"}}`: fila.Rejected,
		`429 {"error":{"code":"limit_reached"}}`:         fila.Nacked,
	} {
		b, _ := serve(t, `200 {"has_reports":true}`, answer)
		next := batch{id: manage.JobBatchID{Queue: "q"}, final: &fila.Message{Queue: "q"}}
		err := b.runs().continueWith(t.Context(), fila.NewRecorder(nil).Delivery, next)
		if got := fila.SettlementOf(err).Kind; got != want {
			t.Error(answer, got, err)
		}
	}
}

func TestAParentWithAClosedContinuationIsAckedEvenWithoutAttempts(t *testing.T) {
	for answer, want := range map[string]fila.SettlementKind{
		`200 {"closed":true}`: fila.Acked, `200 {"closed":false}`: fila.Rejected,
	} {
		b, _ := serve(t, answer)
		routes := map[string]route{"a": {policy: &policy{attempts: 1}}}
		r := &router{routes: routes, runs: brokerRuns{b}}
		d := fila.NewRecorder(nil).Delivery
		d.Attempt, d.Headers = 2, map[string]string{NameHeader: "a", continuedHeader: "1"}
		if got := fila.SettlementOf(r.handle(t.Context(), d)); got.Kind != want {
			t.Error(answer, got)
		}
	}
}

func TestPartResultsAreReadInPages(t *testing.T) {
	b, _ := serve(t, `200 {"results":[{"result":"a","result_error":null}],"next":1}`,
		`200 {"results":[{"result":"b"},{"result":null,"result_error":"too large"}],"next":null}`)
	run := &Run{Batch: &FinishedBatch{}, Delivery: fila.NewRecorder(nil).Delivery, store: b.runs()}
	var got string
	for text, err := range run.PartResults(t.Context(), partJob) {
		if got += text; err != nil {
			got += ", " + err.Error()
		}
	}
	if got != "ab, part 2: the job has no result: too large" {
		t.Error(got)
	}
}
