package jobs

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

// resultOf returns the result of a tracked job whose handler returns these values.
func resultOf[R any](t *testing.T, value R, failure error) (R, error) {
	fake, d := NewFake(), Define[note]("a").Returns[R]()
	worker := NewWorker(fake.Client, nil)
	d.Handle(worker, func(context.Context, *Job[note]) (R, error) { return value, failure })
	sent, _ := d.Send(t.Context(), fake.Client, note{"x"}, Track())
	if err := fake.Drain(t.Context(), worker); !errors.Is(err, failure) {
		t.Error(err)
	}
	return d.Result(t.Context(), fake.Client, sent.TrackingID)
}

func TestAResultTravelsByItsType(t *testing.T) {
	if got, err := resultOf(t, time.Minute, nil); got != time.Minute {
		t.Error(got, err)
	}
	if got, err := resultOf[*note](t, nil, nil); got != nil || err != nil {
		t.Error(got, err)
	}
	longest := strings.Repeat("x", maxResultBytes-2)
	if got, err := resultOf(t, longest, nil); got != longest {
		t.Error(len(got), err)
	}
	_, err := resultOf(t, "", errEmpty)
	if failed, ok := errors.AsType[*FailedError](err); !ok || failed.Reason != errEmpty.Error() {
		t.Error(err)
	}
}

type unencodable string

func (u unencodable) MarshalText() ([]byte, error) { return nil, errors.New(string(u)) }

func TestAResultThatCannotTravelIsExplainedWithoutItsValue(t *testing.T) {
	for reason, value := range map[string]any{
		"65537 bytes":              "secret" + strings.Repeat("x", maxResultBytes-7),
		`"Value" has no JSON form`: struct{ Value unencodable }{"secret"},
		`"hidden" is unexported`:   struct{ Shown, hidden string }{"", "secret"},
	} {
		_, err := resultOf(t, value, nil)
		if !errors.Is(err, ErrNoResult) || !strings.Contains(err.Error(), reason) ||
			strings.Contains(err.Error(), "secret") {
			t.Error(reason, err)
		}
	}
}

func TestProgressIsCheckedAndAForcedCancellationReachesTheHandler(t *testing.T) {
	ctx, fake, d := t.Context(), NewFake(), Define[note]("a")
	worker, id := NewWorker(fake.Client, nil), d.TrackingID("k", "acme")
	d.Handle(worker, func(run context.Context, job *Job[note]) error {
		job.Progress(0.5)
		for _, wrong := range []any{math.NaN(), strings.Repeat("x", maxProgressBytes-1)} {
			if err := job.Progress(wrong); !errors.Is(err, tanda.ErrInvalid) {
				t.Error(err)
			}
		}
		if report, _ := fake.Client.Inspect(ctx, id); string(report.Progress) != "0.5" {
			t.Error(report)
		}
		if _, err := fake.Client.Cancel(ctx, id); !errors.Is(err, manage.MessageLeased) {
			t.Error(err)
		}
		if fake.Client.ForceCancel(ctx, id); context.Cause(run) != fila.ErrLeaseLost {
			t.Error(context.Cause(run))
		}
		return run.Err()
	})
	d.Send(ctx, fake.Client, note{"x"}, Tenant("acme"), IdempotencyKey("k"), Track())
	if err := fake.Drain(ctx, worker); err != nil {
		t.Error(err)
	}
	if _, err := fake.Client.Result[any](ctx, id); !errors.Is(err, ErrCancelled) {
		t.Error(err)
	}
	if err := new(Job[note]).Progress(1); err != nil {
		t.Error("a job that a test has built:", err)
	}
}

func TestOnlyTheSDKSetsTheReservedHeaders(t *testing.T) {
	reserved := []string{trackHeader, onDeadLetterHeader, continuedHeader}
	fake := NewFake(changing(func(m *fila.Message) {
		m.FairnessKey = "acme"
		for _, name := range reserved {
			m.Headers[name] = "forged"
		}
	}))
	d := Define[note]("a", OnDeadLetter(Define[DeadLetter]("notify")))
	prepared, _ := d.Prepare(t.Context(), fake.Client, note{"x"}, IdempotencyKey("k"), Track())
	fake.Client.SendMessage(t.Context(), prepared)
	trySend(fake, note{"x"}, IdempotencyKey("other"))
	for i, want := range []string{"1:a:4:acme:k|notify|", "||"} {
		h := fake.Messages()[i].Headers
		got := h[trackHeader] + "|" + h[onDeadLetterHeader] + "|" + h[continuedHeader]
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, name := range reserved {
		if err := trySend(fake, note{"x"}, Header(name, "x")); !errors.Is(err, tanda.ErrInvalid) {
			t.Error(name, err)
		}
	}
}
