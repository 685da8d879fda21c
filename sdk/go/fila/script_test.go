package fila

import (
	"net"
	"testing"
	"time"

	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
	"tanda.invalid/tanda/internal/testenv"
)

const (
	plainBroker    = 1
	resumingBroker = 1 | 1<<31
)

// session is a broker's end of one connection, which a test drives step by step.
type session struct {
	net.Conn
	t      *testing.T
	frames chan filawire.Frame
}

// listen answers handshakes and pings, and yields a session for each connection.
func listen(t *testing.T, welcome handshakeReply) (string, <-chan *session) {
	sessions := make(chan *session, 100)
	welcome.Version = protocolVersion
	return testenv.Listen(t, func(c net.Conn) {
		s := &session{c, t, make(chan filawire.Frame, 100)}
		defer close(s.frames)
		for {
			raw, err := link.ReadFrame(c, 1<<20)
			if err != nil {
				return
			}
			switch f, _, _ := new(filawire.Assembler).Add(raw); f.Op {
			case filawire.Handshake:
				s.reply(f, welcome)
				sessions <- s
			case filawire.Ping:
				s.reply(f)
			case filawire.Credit, filawire.Cancel, filawire.Disconnect:
			default:
				s.frames <- f
			}
		}
	}), sessions
}

// receive fails the test instead of blocking it.
func receive[T any](t *testing.T, from <-chan T) (value T) {
	t.Helper()
	select {
	case value = <-from:
	case <-time.After(8 * time.Second):
		t.Fatalf("no %T arrived", value)
	}
	return value
}

func (s *session) expect(op filawire.Op) filawire.Frame {
	s.t.Helper()
	f := receive(s.t, s.frames)
	if f.Op != op {
		s.t.Fatalf("got the opcode %#x, want %#x", f.Op, op)
	}
	return f
}

func (s *session) send(op filawire.Op, id uint32, fields ...any) {
	s.Write(filawire.Frame{Op: op, ID: id, Body: encode(fields...)}.Append(nil, 1<<20))
}

func (s *session) reply(f filawire.Frame, fields ...any) { s.send(f.Op.Reply(), f.ID, fields...) }

func (s *session) confirm(enqueue filawire.Frame) {
	s.reply(enqueue, make([]result[Receipt], enqueue.Body[3]), short[routeHint]{})
}

// counts is the part of a delivery's name that follows the worker.
type counts struct{ Epoch, Attempt, Redrives uint32 }

// consumer is an accepted Consume.
type consumer struct {
	session *session
	id      uint32
	Queue   string
	Credit  uint32
	Rules   short[Throttle]
	Worker  uint64
	Epoch   uint32
	Held    []pair[ID, counts]
}

func (s *session) accept(consume filawire.Frame) *consumer {
	c := &consumer{session: s, id: consume.ID}
	filawire.Decode(consume.Body, c) // Without the capability, the last three fields are absent.
	s.reply(consume, "consumer")
	return c
}

func (s *session) subscriber() *consumer {
	s.t.Helper()
	return s.accept(s.expect(filawire.Consume))
}

// deliver sends a first attempt whose lease began age ago.
func (c *consumer) deliver(id byte, age, length time.Duration) {
	start := time.Now().Add(-age)
	c.session.send(filawire.Delivery, c.id,
		[]Delivery{{ID: ID{id}, Queue: "q", Attempt: 1, LeasedAt: start, LeaseExpiresAt: start.Add(length)}})
}

func (c *consumer) interrupt() {
	c.session.send(filawire.Error, c.id, Error{Code: NodeNotReady, Metadata: map[string]string{"resubscribe": "now"}})
}
