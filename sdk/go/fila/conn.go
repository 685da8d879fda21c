package fila

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/link"
)

const (
	protocolVersion  = 1
	capabilityCredit = 1
	capabilityHints  = 1 << 30 // Tanda's extension, with which an upgraded connection learns of HTTP listeners.
	capabilityResume = 1 << 31 // Tanda's extension, with which requests name their deliveries.
	defaultMaxFrame  = 16 << 20
	maxName          = 255
	// drainTimeout limits the wait for replies on a connection that sends nothing more.
	drainTimeout = 5 * time.Second
)

var errDisconnect = errors.New("the broker closed the connection")

// conn moves the frames of a mux over a socket.
type conn struct {
	*mux
	target    link.Target
	inCluster bool
	socket    *link.Socket
	keepAlive time.Duration
	leave     chan struct{} // Asks the writer to say goodbye.
	draining  chan struct{} // Closed when the broker has sent Disconnect.
	done      chan struct{} // Closed when the reader has stopped.
}

type handshake struct {
	Version      uint16
	APIKey       string `wire:"optional"`
	Capabilities uint32
}

type handshakeReply struct {
	Version      uint16
	NodeID       uint64
	MaxFrame     uint32
	Capabilities uint32
}

// property is the body of a ping that changes its connection.
type property struct{ Key, Value string }

// readyPing is the body of a ping that a node refuses while it cannot serve. Without
// authentication, such a node still completes the handshake.
const readyPing = "\x00\x0btanda:ready"

func dial(
	ctx context.Context, a *link.Attempt, token string, opts *Options, u *upgrade,
) (*conn, error) {
	secret := cmp.Or(token, string(opts.APIKey))
	capabilities := uint32(capabilityCredit | capabilityResume)
	if u != nil {
		capabilities |= capabilityHints
	}
	hello, err := filawire.Append(nil, handshake{protocolVersion, secret, capabilities})
	if err != nil {
		return nil, link.Invalid(err)
	}
	name, err := filawire.Append(nil, property{"tanda:name", opts.Name})
	if err != nil {
		return nil, link.Invalid(err)
	}
	c := &conn{
		target: a.Target, leave: make(chan struct{}, 1), draining: make(chan struct{}), done: make(chan struct{}),
	}
	var reply handshakeReply
	err = a.Handshake(ctx, opts.TCPKeepAlive, opts.TLS, func(s *link.Socket) error {
		c.socket = s
		if u != nil {
			if err := u.run(s, a.Addr, secret); err != nil {
				return err
			}
		}
		if err := greet(s, hello, &reply); err != nil {
			return err
		}
		c.mux = newMux(int(min(cmp.Or(reply.MaxFrame, defaultMaxFrame), link.MaxMessage)))
		c.hasToken = token != ""
		c.resume = reply.Capabilities&capabilityResume != 0
		// The name must precede the first subscription. Other brokers ignore the body of a ping.
		c.post(filawire.Frame{Op: filawire.Ping, Body: name})
		_, err := s.Write(c.flush(nil))
		return err
	})
	if err != nil {
		return nil, err
	}
	c.keepAlive = link.Default(opts.KeepAlive, 30*time.Second)
	if c.inCluster = reply.NodeID != 0; c.inCluster {
		c.keepAlive = link.Default(opts.KeepAlive, 5*time.Second)
	}
	c.socket.SetTimeout(c.keepAlive)
	return c, nil
}

func greet(socket io.ReadWriter, hello []byte, reply *handshakeReply) error {
	f := filawire.Frame{Op: filawire.Handshake, Body: hello}
	if _, err := socket.Write(f.Append(nil, defaultMaxFrame)); err != nil {
		return err
	}
	raw, err := link.ReadFrame(socket, 1<<20)
	if err != nil {
		return err
	}
	if f, _, err = new(filawire.Assembler).Add(raw); err != nil {
		return err
	}
	if f.Op == filawire.Error {
		return decodeError(f.Body)
	}
	if _, err := filawire.Decode(f.Body, reply); err != nil || f.Op != filawire.HandshakeOK {
		return fmt.Errorf("the reply, with opcode %#x, is not Fila's; check the port", f.Op)
	}
	switch {
	case reply.Version != protocolVersion:
		return &Error{Code: UnsupportedVersion, Message: fmt.Sprint("the broker chose ", reply.Version)}
	case reply.MaxFrame != 0 && reply.MaxFrame < 16:
		return fmt.Errorf("the broker's frame limit of %d bytes is too small", reply.MaxFrame)
	}
	return nil
}

// checkReady fails unless the node serves. The connection's reader and writer must be running.
func (c *conn) checkReady(ctx context.Context) error {
	if !c.inCluster {
		return nil
	}
	pong := c.ping([]byte(readyPing))
	if err := link.Await(ctx, pong.done); err != nil {
		return link.Disconnected(fmt.Errorf("%s: %w", c.target.Addr, err))
	}
	return cmp.Or(link.Disconnected(pong.err), c.checkOpen())
}

func (c *conn) checkOpen() error {
	select {
	case <-c.done:
	case <-c.draining:
	default:
		return nil
	}
	return fmt.Errorf("%w: %s closed the connection", tanda.ErrDisconnected, c.target.Addr)
}

func (c *conn) isDraining() bool {
	select {
	case <-c.draining:
		return true
	default:
		return false
	}
}

// closeAfterDrain gives the reader time for the remaining replies, unless ctx ends.
func (c *conn) closeAfterDrain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	link.Await(ctx, c.done)
	c.socket.Close()
}

// RenewToken replaces the token of the login. After a refusal, the previous token still applies.
func (c *conn) RenewToken(ctx context.Context, token string) error {
	body, err := filawire.Append(nil, property{"tanda:token", token})
	if err != nil {
		return link.Invalid(err)
	}
	pong := c.ping(body)
	if err := link.Await(ctx, pong.done); err != nil {
		return err
	}
	return pong.err
}

func (c *conn) Done() <-chan struct{} { return c.done }

// read passes each answered batch to answered, until the connection fails. It calls disconnected
// for the broker's Disconnect, and continues, because a broker may send replies after that frame.
func (c *conn) read(answered func(*conn, *batch), disconnected func(*conn)) error {
	defer close(c.done)
	defer c.socket.Close()
	r := bufio.NewReaderSize(c.socket, 64<<10)
	frames := filawire.Assembler{Limit: link.MaxMessage}
	for {
		raw, err := link.ReadFrame(r, link.MaxMessage)
		if err != nil {
			return err
		}
		f, complete, err := frames.Add(raw)
		var b *batch
		if complete && f.Op == filawire.Disconnect && !c.isDraining() {
			close(c.draining)
			disconnected(c)
		} else if complete {
			b, err = c.receive(f)
		}
		if err != nil {
			return err
		}
		if b != nil {
			answered(c, b)
		}
	}
}

// write sends what has accumulated during the previous write, or during a [burst].
func (c *conn) write(ctx context.Context) {
	ping := time.NewTicker(max(c.keepAlive/3, time.Millisecond))
	defer ping.Stop()
	var buf []byte
	for leaving := false; !leaving; {
		select {
		case <-c.wake:
			c.ackedBurst().wait()
		case <-ping.C:
			c.post(filawire.Frame{Op: filawire.Ping})
		case <-c.leave:
			c.post(filawire.Frame{Op: filawire.Disconnect})
			leaving = true
		case <-c.done:
			return
		}
		if buf = c.flush(link.Reuse(buf)); len(buf) == 0 {
			continue
		}
		if _, err := c.socket.Write(buf); err != nil {
			c.closeAfterDrain(ctx)
			return
		}
	}
	c.socket.Close()
}
