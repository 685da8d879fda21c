package fila

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda/internal/filawire"
)

func sendAck(m *mux, result, whyMissing string) {
	d := &Delivery{lease: new(leaseState)}
	if result+whyMissing != "" {
		setResult(d, []byte(result), whyMissing)
	}
	m.send(&request{op: filawire.Ack, items: 1, body: []byte("a"), lease: d.lease})
}

func TestAcksHaveValuesOnlyIfOneHasAResult(t *testing.T) {
	for values, acks := range map[string][][2]string{
		"": {{}, {}},
		"\x00" + "\x01\x00\x00\x00\x017" + "\x00" + "\x02\x00\x00\x00\x02no": {
			{}, {"7", ""}, {}, {"", "no"},
		},
	} {
		m := newMux(1 << 20)
		m.resume = true
		for _, ack := range acks {
			sendAck(m, ack[0], ack[1])
		}
		n := len(acks)
		items, names := bytes.Repeat([]byte("a"), n), make([]byte, n*nameBytes)
		body := slices.Concat(encode(uint32(n)), items, names, []byte(values))
		want := filawire.Frame{Op: filawire.Ack, ID: 1, Body: body}.Append(nil, 1<<20)
		if got := m.flush(nil); !bytes.Equal(got, want) {
			t.Errorf("sent %q, want %q", got, want)
		}
	}
}

func TestValuesCountTowardsTheLimitOfAFrame(t *testing.T) {
	const exact = filawire.HeaderSize + 4 + 4*(1+nameBytes+1) + 4 + len("1234")
	for position := range 4 {
		for limit, want := range map[int]int{exact: 1, exact - 1: 2} {
			m := newMux(limit)
			m.resume = true
			for i := range 4 {
				sendAck(m, map[int]string{position: "1234"}[i], "")
			}
			if len(m.unsent) != want {
				t.Errorf("position %d, limit %d: %d frames", position, limit, len(m.unsent))
			}
		}
	}
}

func TestARepeatedAckKeepsItsResult(t *testing.T) {
	w := startScriptedWorker(t, resumingBroker)
	w.consumer.deliver(1, 0, time.Hour)
	setResult(receive(t, w.started), []byte("42"), "")
	w.results <- nil
	s := w.consumer.session
	first := s.expect(filawire.Ack)
	s.send(filawire.Error, first.ID, Error{Code: NotLeader})
	second := s.expect(filawire.Ack)
	s.reply(second, []Code{0})
	if !bytes.HasSuffix(first.Body, []byte("\x01\x00\x00\x00\x0242")) ||
		!bytes.Equal(first.Body, second.Body) {
		t.Errorf("sent %q and %q", first.Body, second.Body)
	}
}

func TestANewSubscriptionRepeatsTheProgress(t *testing.T) {
	w := startScriptedWorker(t, resumingBroker)
	s := w.consumer.session
	expectProgress := func() {
		f := s.expect(filawire.Extend)
		s.reply(f, []result[time.Time]{{Value: time.Now().Add(time.Hour)}})
		if !bytes.HasSuffix(f.Body, []byte("\x01\x00\x00\x00\x017")) {
			t.Errorf("sent %q", f.Body)
		}
	}
	w.consumer.deliver(1, 0, time.Hour)
	setProgress(receive(t, w.started), []byte("7"))
	expectProgress()
	w.consumer.interrupt()
	s.subscriber()
	expectProgress()
	w.results <- nil
	s.reply(s.expect(filawire.Ack), []Code{0})
}

// progressLog records the time and the progress of each extension.
type progressLog struct {
	*Recorder
	start time.Time
	sent  []string
}

func (l *progressLog) call(ctx context.Context, r *request, results ...any) error {
	l.sent = append(l.sent, fmt.Sprintf("%v %s", time.Since(l.start), r.value()[5:]))
	return l.Recorder.call(ctx, r, results...)
}

func TestProgressIsSentAtOnceThenTenTimesASecondAndWithEachRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &progressLog{Recorder: NewRecorder(nil), start: time.Now()}
		d := log.Delivery
		d.sub.requests = log
		renewal := keepLease(d, time.Second, func(err error) { t.Error(err) })
		for i := range 5 {
			setProgress(d, fmt.Append(nil, i))
			time.Sleep(30 * time.Millisecond)
		}
		time.Sleep(2 * time.Second)
		renewal.stop()
		if want := []string{"0s 0", "100ms 3", "200ms 4", "1.2s 4"}; !slices.Equal(log.sent, want) {
			t.Errorf("sent %q, want %q", log.sent, want)
		}
	})
}
