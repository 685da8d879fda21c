package firemq

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"tanda.invalid/tanda/internal/firewire"
	"tanda.invalid/tanda/internal/link"
)

// conn moves the frames of a session over a transport.
type conn struct {
	*session
	target    link.Target
	socket    *link.Socket
	transport transport
	heartbeat time.Duration
	done      chan struct{} // Closed when the session has failed and the goroutines have stopped.
}

func dial(ctx context.Context, a *link.Attempt, e *endpoint, token string, opts *Options, log *slog.Logger) (*conn, error) {
	hello := e.hello
	if token != "" {
		hello.Auth = auth{Mechanism: "plain", Password: token}
	}
	greeting, err := firewire.Append(nil, firewire.Hello, &hello, nil, firewire.MaxHandshake)
	if err != nil {
		return nil, link.Invalid(err)
	}
	c := &conn{target: a.Target, done: make(chan struct{})}
	err = a.Handshake(ctx, opts.TCPKeepAlive, e.tls, func(socket *link.Socket) (err error) {
		c.socket = socket
		if e.webSocket != "" {
			c.transport, err = openWebSocket(ctx, socket, e.webSocket)
		} else {
			c.transport, err = openStream(socket)
		}
		if err != nil {
			return err
		}
		w, err := greet(c.transport, greeting)
		if err != nil {
			return err
		}
		c.session = newSession(int(min(cmp.Or(w.MaxFrame, 16<<20), link.MaxMessage)), link.Default(opts.MaxInFlight, 1024), log)
		c.heartbeat = time.Duration(min(cmp.Or(w.Heartbeat, e.hello.Heartbeat), e.hello.Heartbeat)) * time.Second
		socket.SetTimeout(2 * c.heartbeat)
		return nil
	})
	if err != nil {
		if c.transport != nil {
			c.transport.close()
		}
		return nil, err
	}
	go c.run()
	go link.WatchRequests(c.socket, c.done, opts.RequestTimeout, c.age)
	return c, nil
}

func greet(t transport, greeting []byte) (w welcome, err error) {
	if err := t.write(greeting); err != nil {
		return w, err
	}
	f, err := readFrame(t, firewire.MaxHandshake)
	if err != nil {
		return w, err
	}
	if f.Op == firewire.Error || f.Op == firewire.Close {
		var refusal event
		err := f.Decode(&refusal)
		return w, cmp.Or(err, refusal.err())
	}
	if err = f.Decode(&w); err == nil && (f.Op != firewire.Welcome || w.Version != 1) {
		err = fmt.Errorf("expected a welcome of version 1, but got op %#x of version %d", f.Op, w.Version)
	}
	return w, err
}

func readFrame(t transport, limit int) (firewire.Frame, error) {
	raw, err := t.read(limit)
	if err != nil {
		return firewire.Frame{}, err
	}
	return firewire.Split(raw)
}

// RenewToken replaces the token of the login. After a refusal, the previous token still applies.
func (c *conn) RenewToken(ctx context.Context, token string) error {
	renewal := &call{op: firewire.Hello, header: request{Auth: auth{Mechanism: "plain", Password: token}}}
	if err := c.start(renewal); err != nil {
		return err
	}
	return renewal.wait(ctx)
}

func (c *conn) Done() <-chan struct{} { return c.done }

func (c *conn) run() {
	defer close(c.done)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		defer c.transport.close()
		c.write(stop)
	}()
	c.fail(link.Disconnected(c.read()))
	close(stop)
	// The writer may have a reply to the broker's close, but must not block the reconnect.
	select {
	case <-stopped:
	case <-time.After(100 * time.Millisecond):
		c.transport.close()
		<-stopped
	}
}

func (c *conn) read() error {
	for {
		f, err := readFrame(c.transport, link.MaxMessage)
		if err == nil {
			err = c.receive(f)
		}
		if err != nil {
			return err
		}
	}
}

// write sends what has accumulated during the previous write, which batches without a delay.
func (c *conn) write(stop <-chan struct{}) {
	ping := time.NewTicker(c.heartbeat / 2)
	defer ping.Stop()
	var buf []byte
	for last := false; !last; {
		select {
		case <-c.wake:
		case <-ping.C:
			c.send(firewire.Ping, nil)
		case <-stop:
			last = true
		}
		if buf = c.flush(link.Reuse(buf)); len(buf) > 0 && c.transport.write(buf) != nil {
			return
		}
	}
}

// abort ends the connection at once.
func (c *conn) abort() {
	c.transport.close()
	<-c.done
}

// close waits for the confirms and for the broker's close, which follows all earlier replies.
func (c *conn) close(ctx context.Context) error {
	defer c.abort()
	if err := c.finish(ctx); err != nil {
		return err
	}
	return link.Await(ctx, c.done)
}
