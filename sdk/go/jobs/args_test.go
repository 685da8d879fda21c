package jobs

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
)

type Audit struct{ Created time.Time }

type line struct {
	Due   *time.Time `json:"due"`
	Price float64    `json:"price"`
}

type order struct {
	Audit
	ID      int64           `json:"id,string"`
	Ignored chan int        `json:"-"`
	Count   uint8           `json:"count"`
	Due     time.Time       `json:"due"`
	Lines   []line          `json:"lines"`
	ByName  map[string]line `json:"by_name"`
	Extra   any             `json:"extra"`
	Next    *order          `json:"next"`
}

func TestAPayloadThatDoesNotFitNamesTheFieldButNoValue(t *testing.T) {
	for payload, want := range map[string]string{
		`{"id":"1","due":"2777-01-04T09:00:00"}`: `the field "due" needs time.Time`,
		`{"created":"777"}`:                      `the field "Created" needs time.Time`,
		`{"count":777}`:                          `the field "count" needs uint8`,
		`{"lines":[{},{"due":"777"}]}`:           `the field "lines.due" needs time.Time`,
		`{"lines":{"777":1}}`:                    `the field "lines" needs []jobs.line`,
		`{"by_name":{"777":{"price":"777"}}}`:    `the field "by_name.price" needs float64`,
		`[777]`:                                  ``,
	} {
		err := decode(new(policy), []byte(payload), new(order))
		want = strings.TrimSuffix("the payload does not fit the type jobs.order: "+want, ": ")
		if !errors.Is(err, fila.ErrPermanent) || err.Error() != want {
			t.Errorf("%s: %v", payload, err)
		}
	}
}

func TestNestingBeyondTheDecodersLimitNamesThatLimit(t *testing.T) {
	for levels, want := range map[int]string{10_000: "<nil>", 10_001: "more than 10000 levels"} {
		payload := []byte(`{"extra":` + strings.Repeat("[", levels-1) + strings.Repeat("]", levels-1) + "}")
		delivery := &fila.Delivery{Payload: payload}
		for _, err := range []error{decode(new(policy), payload, new(order)), delivery.JSON(new(order))} {
			if !strings.Contains(fmt.Sprint(err), want) || err != nil && !errors.Is(err, fila.ErrPermanent) {
				t.Errorf("%d levels: %v", levels, err)
			}
		}
	}
}

func TestArgumentsThatCannotBeEncodedNameTheJobAndTheField(t *testing.T) {
	cycle := new(order)
	cycle.Next = cycle
	for field, args := range map[string]*order{
		`"lines.price"`:   {Lines: []line{{}, {Price: math.NaN()}}},
		`"by_name.price"`: {ByName: map[string]line{"x": {Price: math.Inf(1)}}},
		`"extra"`:         {Extra: line{Price: math.NaN()}},
		`"Created"`:       {Audit: Audit{time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}},
		`"by_name"`:       {ByName: map[string]line{"\xff": {}}},
		`"next.extra"`:    {Next: &order{Extra: "\xff"}},
		`"next.next`:      cycle,
	} {
		err := trySend(NewFake(), args)
		if text := fmt.Sprint(err); !errors.Is(err, tanda.ErrInvalid) ||
			!strings.Contains(text, `the job "a"`) || !strings.Contains(text, "the field "+field) {
			t.Errorf("%s: %v", field, err)
		}
	}
}
