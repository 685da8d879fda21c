package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strings"
	"testing"
	"testing/quick"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
)

type one[T any] struct {
	Value T `json:"value"`
}

func payloadOf[T any](value T) (string, error) {
	m, err := Define[one[T]]("a").Message(context.Background(), one[T]{value})
	return string(m.Payload), err
}

func sendError[T any](value T) error {
	_, err := payloadOf(value)
	return err
}

// receive returns what a handler gets for a payload.
func receive[Args any](payload string, options ...Option) (got Args, _ error) {
	fake := NewFake()
	worker := NewWorker(fake.Client, nil)
	Define[Args]("a", options...).Handle(worker, func(_ context.Context, job *Job[Args]) error {
		got = job.Args
		return nil
	})
	m := fila.Message{Queue: "jobs", Headers: map[string]string{NameHeader: "a"}, Payload: []byte(payload)}
	err := fake.run(context.Background(), worker, &fakeJob{Message: m, state: Waiting})
	return got, err
}

func arrives[T any](value T) bool {
	payload, sendErr := payloadOf(value)
	got, err := receive[one[T]](payload)
	return sendErr == nil && err == nil && reflect.DeepEqual(got.Value, value)
}

type money struct {
	Currency string
	cents    int
	cache    int `json:"-"`
}

type shadowing struct {
	Audit
	Created string
}

func TestASendRefusesWhatWouldArriveChanged(t *testing.T) {
	const id = 1<<60 + 777
	for i, it := range []struct {
		path string
		err  error
	}{
		{"value.cents", sendError(money{cents: 777})},
		{"value.cents", sendError(map[string][]*money{"777": {nil, {cents: 777}}})},
		{"value.cents", sendError[any](money{cents: 777})},
		{"value.cents", sendError(struct{ money }{money{cents: 777}})},
		{"value.Created", sendError(shadowing{Audit: Audit{time.Now()}})},
		{"value.abs", sendError(*big.NewInt(777))}, // Only its pointer has MarshalJSON.
		{"value", sendError[any](id)},
		{"value", sendError[any](-id)},
		{"value", sendError[any](uint64(math.MaxUint64))},
		{"value", sendError(map[string]any{"777": []int64{id}})},
		{"value.value", sendError[any](one[int64]{id})},
		{"value", sendError[any](big.NewInt(id))},
		{"value", sendError[any](json.Number(fmt.Sprint(id)))},
		{"value", sendError("777\xff")},
	} {
		text := fmt.Sprint(it.err)
		if !errors.Is(it.err, tanda.ErrInvalid) || strings.Contains(text, "777") ||
			!strings.Contains(text, fmt.Sprintf("the field %q", it.path)) {
			t.Errorf("case %d: %v", i, it.err)
		}
	}
}

func TestValuesArriveEqual(t *testing.T) {
	for i, ok := range []bool{
		arrives(money{Currency: "EUR"}), sendError(money{cache: 1}) == nil, sendError[any](1<<60) == nil,
		arrives(shadowing{Created: "x"}), arrives(big.NewInt(1<<60 + 1)), arrives([]byte{0xff}),
		arrives[any](1.2345678901234567e18), arrives[any](map[string]any{"a": []any{1.0, "b", nil}}),
		arrives(time.Duration(math.MinInt64)), arrives(time.Duration(math.MaxInt64)),
		arrives(map[time.Duration]*time.Duration{time.Hour: new(time.Second), 0: nil}),
	} {
		if !ok {
			t.Errorf("case %d", i)
		}
	}
	for _, property := range []any{
		arrives[int64], arrives[float64], arrives[map[string][]uint64],
		func(d time.Duration, shift uint8) bool { return arrives(d >> (shift % 64)) },
		func(n int64, shift uint8) bool {
			n >>= shift % 16
			payload, err := payloadOf[any](n)
			got, _ := receive[one[any]](payload)
			return err != nil || int64(got.Value.(float64)) == n
		},
		func(seconds int32, offset int16) bool {
			sent := time.Unix(int64(seconds), 0).In(time.FixedZone("", int(offset)))
			payload, _ := payloadOf(sent)
			got, _ := receive[one[time.Time]](payload)
			return got.Value.Equal(sent)
		},
	} {
		if err := quick.Check(property, &quick.Config{MaxCount: 1000}); err != nil {
			t.Error(err)
		}
	}
}

func TestPayloadsHaveTheFormThatOtherLanguagesRead(t *testing.T) {
	payload, err := payloadOf([]any{
		[]int(nil), map[string]int(nil), (*int)(nil), time.Duration(0), 90 * time.Second,
		-time.Nanosecond, 49*time.Hour + time.Millisecond,
	})
	if payload != `{"value":[[],{},null,"PT0S","PT1M30S","-PT0.000000001S","PT49H0M0.001S"]}` {
		t.Error(payload, err)
	}
}

func TestStoredJobsKeepTheirValues(t *testing.T) {
	type stored struct {
		Lifetime time.Duration
		Quoted   time.Duration `json:",string"`
		Items    []int
		Missing  int
	}
	got, err := receive[stored](`{"lifetime":90000000000,"Quoted":"5","Items":null}`)
	if !reflect.DeepEqual(got, stored{Lifetime: 90 * time.Second, Quoted: 5}) {
		t.Error(got, err)
	}
}

func TestAWorkerRefusesWhatItWouldChange(t *testing.T) {
	type args struct {
		Lifetime time.Duration
		Extra    any
	}
	for _, payload := range []string{
		`{"Lifetime":777.0}`, `{"Lifetime":777e-06}`, `{"Lifetime":"P777D"}`, `{"Lifetime":"PT"}`,
		`{"Lifetime":"PT7777777H"}`, `{"Extra":{"777":[7777777777777777777]}}`, `{"Extra":"\ud800"}`,
	} {
		_, err := receive[args](payload)
		if !errors.Is(err, fila.ErrPermanent) || strings.Contains(err.Error(), "777") {
			t.Errorf("%s: %v", payload, err)
		}
	}
}

func TestAJobWithAnUnknownArgumentIsPostponed(t *testing.T) {
	for payload, path := range map[string]string{
		`{"count":1,"gone":{"a":1},"lines":[{"gone":1}],"CREATED":null,"extra":{"a":1}}`: "",

		`{"gone":1,"cents":777,"more":1}`:        "cents",
		`{"count":"777","cents":777}`:            "cents",
		`{"Ignored":777}`:                        "Ignored",
		`{"lines":[{"gone":1},{"zip":777}]}`:     "lines.zip",
		`{"next":{"by_name":{"777":{"zip":1}}}}`: "next.by_name.zip",
		`{"next":{"gone":1}}`:                    "next.gone",
	} {
		got, err := receive[order](payload, FormerArguments("gone", "lines.gone"))
		settled := fila.SettlementOf(errors.Unwrap(err))
		reason := fmt.Sprintf(`the worker does not know the argument %q of the job "a"`, path)
		if path == "" && (err != nil || got.Count != 1) ||
			path != "" && (settled.Kind != fila.Postponed || settled.Reason != reason) {
			t.Errorf("%s: %v", payload, err)
		}
	}
}
