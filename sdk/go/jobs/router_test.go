package jobs

import (
	"context"
	"errors"
	"testing"
	"time"

	"tanda.invalid/tanda/fila"
)

func TestSettlementFollowsTheDefinition(t *testing.T) {
	const hour = time.Hour
	failure := errors.New("no")
	fail := func() error { return failure }
	crash := func() error { panic("no") }
	retry := func() error { return fila.RetryAfter(9*hour, failure) }
	postpone := func() error { return fila.Postpone(hour, nil) }
	for name, test := range map[string]struct {
		handler func() error
		payload string
		attempt uint32
		kind    fila.SettlementKind
		delay   time.Duration // The longest one.
	}{
		"backoff doubles":     {fail, `{"text":"x"}`, 2, fila.Retried, 2 * hour},
		"backoff has a limit": {fail, `{"text":"x"}`, 99, fila.Retried, 3 * hour},
		"panic":               {crash, `{"text":"x"}`, 1, fila.Retried, hour},
		"last panic":          {crash, `{"text":"x"}`, 100, fila.Rejected, 0},
		"own delay":           {retry, `{"text":"x"}`, 1, fila.Retried, 9 * hour},
		"last own delay":      {retry, `{"text":"x"}`, 100, fila.Rejected, 0},
		"last postponement":   {postpone, `{"text":"x"}`, 100, fila.Postponed, hour},
		"invalid arguments":   {fail, `{}`, 1, fila.Rejected, 0},
		"null as the payload": {fail, `null`, 1, fila.Rejected, 0},
	} {
		worker := NewWorker(NewFake().Client, nil)
		d := Define[*note]("a", Attempts(100), Backoff(hour, 3*hour))
		d.Handle(worker, func(context.Context, *Job[*note]) error { return test.handler() })
		recorder := fila.NewRecorder([]byte(test.payload))
		recorder.Delivery.Headers[NameHeader], recorder.Delivery.Attempt = "a", test.attempt
		got, _ := recorder.Run(t.Context(), (&router{routes: worker.queues["jobs"], queues: &queues{}}).handle)
		if got.Kind != test.kind || got.Delay > test.delay || got.Delay < test.delay/2 {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
