package jobs

import (
	"context"
	"errors"
	"strings"
	"testing"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/fila"
)

var uniqueNote = Define[note]("a", Queue("u")).Unique(func(n note) string { return n.Text })

func changing(change func(*fila.Message)) Middleware {
	send := func(ctx context.Context, m fila.Message, next SendFunc) (fila.Receipt, error) {
		change(&m)
		return next(ctx, m)
	}
	return Middleware{Send: send}
}

func TestKeysHaveTheTenantThatAMiddlewareSets(t *testing.T) {
	for name, test := range map[string]struct {
		change      func(*fila.Message)
		key, unique string
		id          TrackingID
	}{
		"reads the keys": {
			func(m *fila.Message) {
				if m.IdempotencyKey != "1:a:3:old:k" || m.Headers[uniqueHeader] != "1:a:3:old:x" {
					t.Error(m)
				}
			},
			"1:a:4:acme:k", "1:a:4:acme:x", "1:u:1:a:4:acme:k",
		},
		"extends the key": {
			func(m *fila.Message) { m.IdempotencyKey += "2" },
			"1:a:4:acme:k2", "1:a:4:acme:x", "1:u:1:a:4:acme:k2",
		},
		"replaces the keys": {
			func(m *fila.Message) { m.IdempotencyKey, m.Headers[uniqueHeader] = "own", "mine" },
			"own", "mine", "1:u:1:a:3:old:k",
		},
	} {
		setTenant := changing(func(m *fila.Message) { m.FairnessKey = "acme" })
		fake := NewFake(setTenant, changing(test.change))
		options := []SendOption{Tenant("old"), IdempotencyKey("k")}
		receipt, err := uniqueNote.Send(t.Context(), fake.Client, note{"x"}, options...)
		m := fake.Messages()[0]
		if m.IdempotencyKey != test.key || m.Headers[uniqueHeader] != test.unique ||
			receipt.TrackingID != test.id || err != nil {
			t.Errorf("%s: %+v, %+v, %v", name, m, receipt, err)
		}
	}
}

// batchRecorder also records the tenant of a batch.
type batchRecorder struct {
	*Fake
	tenant string
}

func (r *batchRecorder) sendBatch(ctx context.Context, b batch) error {
	r.tenant = b.id.FairnessKey
	return r.Fake.sendBatch(ctx, b)
}

func TestABatchHasTheTenantOfItsJobs(t *testing.T) {
	// The middleware takes the tenant from the text, unless that is "-".
	fromText := changing(func(m *fila.Message) {
		var n note
		if (&fila.Delivery{Payload: m.Payload}).JSON(&n); n.Text != "-" {
			m.FairnessKey = n.Text
		}
	})
	for name, test := range map[string]struct {
		items []note
		final note
		fails bool
	}{
		"all agree":             {[]note{{"acme"}, {"acme"}}, note{"acme"}, false},
		"final job without one": {[]note{{"acme"}}, note{"-"}, false},
		"only a final job":      {nil, note{"acme"}, false},
		"jobs differ":           {[]note{{"acme"}, {"globex"}}, note{"-"}, true},
		"final job differs":     {[]note{{"acme"}}, note{"globex"}, true},
	} {
		r := &batchRecorder{Fake: NewFake(fromText)}
		r.Client.backend = r
		final := uniqueNote.Final(test.final)
		err := uniqueNote.SendBatch(t.Context(), r.Client, "b", test.items, final, IdempotencyKey("k"))
		sent := r.Messages()
		if test.fails {
			if !errors.Is(err, tanda.ErrInvalid) || len(sent) > 0 ||
				!strings.Contains(err.Error(), `"acme" and "globex"`) {
				t.Errorf("%s: %v, %v", name, err, sent)
			}
			continue
		}
		if err != nil || r.tenant != "acme" || len(sent) != len(test.items)+1 {
			t.Errorf("%s: %v, the tenant %q, %v", name, err, r.tenant, sent)
		}
		for i, m := range sent {
			const scope = "1:a:4:acme:"
			if m.FairnessKey != "acme" || !strings.HasPrefix(m.Headers[uniqueHeader], scope) ||
				i < len(test.items) && !strings.HasPrefix(m.IdempotencyKey, scope) {
				t.Errorf("%s: %+v", name, m)
			}
		}
	}
}
