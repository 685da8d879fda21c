package fila

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

func sendItem(m *mux, op filawire.Op, body string) *request {
	r := &request{op: op, items: 1, body: []byte(body)}
	m.send(r)
	return r
}

func TestMuxMergesRequestsAndSplitsTheirResults(t *testing.T) {
	m := newMux(1 << 20)
	first := sendItem(m, filawire.Ack, "a")
	sendItem(m, filawire.Nack, "n")
	second := sendItem(m, filawire.Ack, "b")
	want := filawire.Frame{Op: filawire.Ack, ID: 1, Body: []byte("\x00\x00\x00\x02ab")}.Append(nil, 100)
	want = filawire.Frame{Op: filawire.Nack, ID: 2, Body: []byte("\x00\x00\x00\x01n")}.Append(want, 100)
	if got := m.flush(nil); !bytes.Equal(got, want) {
		t.Fatalf("sent %q, want %q", got, want)
	}
	b, err := m.receive(filawire.Frame{Op: filawire.Ack.Reply(), ID: 1, Body: encode([]Code{0, MessageNotFound}, "new")})
	if err != nil || b.err != nil || !bytes.Equal(first.reply, []byte{0}) || !bytes.Equal(second.reply, []byte{2}) {
		t.Fatalf("replies %v and %v, errors %v and %v", first.reply, second.reply, err, b.err)
	}
}

func TestMuxMergesNoMoreThanOneFrameHolds(t *testing.T) {
	m := newMux(16)
	for range 7 {
		sendItem(m, filawire.Ack, "a")
	}
	if len(m.unsent) != 2 || m.unsent[0].items != 6 {
		t.Fatalf("%d batches, the first with %d items", len(m.unsent), m.unsent[0].items)
	}
}

func TestMuxFailsOnlyTheRequestWithAnUnreadableReply(t *testing.T) {
	for name, reply := range map[string]filawire.Frame{
		"unknown opcode":  {Op: 0x70, ID: 1},
		"too few results": {Op: filawire.Ack.Reply(), ID: 1, Body: encode([]Code{})},
		"false count":     {Op: filawire.Ack.Reply(), ID: 1, Body: encode(uint32(1))},
		"truncated error": {Op: filawire.Error, ID: 1},
	} {
		m := newMux(1 << 20)
		sendItem(m, filawire.Ack, "a")
		m.flush(nil)
		if b, err := m.receive(filawire.Frame{Op: 0x70, ID: 9}); b != nil || err != nil {
			t.Errorf("%s: an unrelated frame gave %v, %v", name, b, err)
		}
		b, err := m.receive(reply)
		if err != nil || !errors.Is(b.err, InvalidFrame) || !errors.Is(b.err, tanda.ErrOutcomeUnknown) {
			t.Errorf("%s: errors %v and %v", name, err, b.err)
		}
	}
}

func TestMuxKnowsWhichRequestsWereSent(t *testing.T) {
	m := newMux(1 << 20)
	sent := sendItem(m, filawire.Enqueue, "a")
	m.flush(nil)
	unsent := sendItem(m, filawire.Enqueue, "b")
	if got := m.fail(io.EOF); !slices.Equal(got, []*request{sent, unsent}) || !sent.uncertain || unsent.uncertain {
		t.Fatalf("failed %v; uncertain: %v and %v", got, sent.uncertain, unsent.uncertain)
	}
	if err := m.send(unsent); err != io.EOF {
		t.Fatalf("a failed mux returned %v", err)
	}
}

func TestRetryPolicy(t *testing.T) {
	now, lost := time.Now(), link.Disconnected(io.EOF)
	attempts := func(r *request, err error) (n int, total time.Duration) {
		for n = 1; ; n++ {
			delay, ok := r.retryAfter(err, now.Add(total), 10*time.Second)
			if !ok {
				return n, total
			}
			total += delay
		}
	}
	full := &Error{Code: ChannelFull, Metadata: map[string]string{"retry_after_ms": "4000000000"}}
	if n, total := attempts(&request{}, full); n != 9 || total != 8*maxRetryAfter {
		t.Errorf("overload: %d attempts in %v", n, total)
	}
	for _, err := range []error{lost, NotLeader.err(), NodeNotReady.err(), AuthStateStale.err()} {
		if _, total := attempts(&request{uncertain: true, repeatable: true}, err); total.Truncate(time.Second) != 10*time.Second {
			t.Errorf("%v: retried for %v", err, total)
		}
		if n, _ := attempts(&request{uncertain: true}, err); n != 1 {
			t.Errorf("%v: %d attempts of a request that may have taken effect", err, n)
		}
	}
	for _, err := range []error{Forbidden.err(), link.Closed(lost)} {
		if n, _ := attempts(&request{repeatable: true}, err); n != 1 {
			t.Errorf("%v: %d attempts", err, n)
		}
	}
}
