package link

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

// MaxMessage limits what a peer can make a client allocate for one frame or reassembled body.
const MaxMessage = 256 << 20

const (
	keepAliveProbes = 3
	maxKeepAlive    = 32767 * time.Second // This is the limit of Linux.
)

// DialTCP is a variable for the tests with a simulated clock, which cannot wait for sockets.
var DialTCP = (*net.Dialer).DialContext

// Socket is a TCP or TLS connection whose reads fail once the peer has been silent for too long.
type Socket struct {
	net.Conn
	tcp     net.Conn
	timeout atomic.Int64
	aborted atomic.Pointer[error]
}

// Connect opens the TCP connection. A keepAlive of 0 selects the default, and a negative one turns
// the probes off.
func (a *Attempt) Connect(ctx context.Context, keepAlive time.Duration) (net.Conn, error) {
	idle := cmp.Or(keepAlive, 30*time.Second)
	if idle > maxKeepAlive {
		return nil, Invalid(fmt.Errorf("TCPKeepAlive is %v; use at most %v", idle, maxKeepAlive))
	}
	dialer := net.Dialer{KeepAlive: -1, KeepAliveConfig: net.KeepAliveConfig{
		Enable: idle > 0, Idle: idle, Interval: idle / keepAliveProbes, Count: keepAliveProbes,
	}}
	tcp, err := DialTCP(&dialer, ctx, "tcp", a.IP)
	a.accepted.Store(err == nil)
	return tcp, Disconnected(err)
}

// Handshake connects, with TLS unless config is nil, and runs handshake. It closes the socket if
// the handshake fails or ctx ends first.
func (a *Attempt) Handshake(ctx context.Context, keepAlive time.Duration, config *tls.Config, handshake func(*Socket) error) error {
	tcp, err := a.Connect(ctx, keepAlive)
	if err != nil {
		return err
	}
	s := &Socket{Conn: tcp, tcp: tcp}
	if config != nil {
		if config.ServerName == "" {
			config = config.Clone()
			config.ServerName, _, _ = net.SplitHostPort(a.Addr)
		}
		s.Conn = tls.Client(tcp, config)
	}
	stop := context.AfterFunc(ctx, func() { s.Close() })
	err = handshake(s)
	if !stop() {
		err = context.Cause(ctx)
	}
	if err != nil {
		s.Close()
		return Disconnected(fmt.Errorf("handshake with %s: %w", a.Addr, err))
	}
	return nil
}

// SetTimeout sets how long the peer may be silent.
func (s *Socket) SetTimeout(d time.Duration) {
	s.timeout.Store(int64(d))
	s.extend()
}

func (s *Socket) extend() {
	if d := s.timeout.Load(); d > 0 {
		s.tcp.SetReadDeadline(time.Now().Add(time.Duration(d)))
	}
}

func (s *Socket) Read(p []byte) (int, error) {
	s.extend()
	n, err := s.Conn.Read(p)
	if cause := s.aborted.Load(); err != nil && cause != nil {
		err = *cause
	}
	return n, err
}

// abort closes the socket, whose reads then fail with cause.
func (s *Socket) abort(cause error) {
	s.aborted.Store(&cause)
	s.Close()
}

// Write counts the progress of a large write as a sign of life, because the peer cannot answer a
// ping that waits behind it.
func (s *Socket) Write(p []byte) (written int, err error) {
	const chunk = 256 << 10
	for {
		n, err := s.Conn.Write(p[written:min(len(p), written+chunk)])
		if written += n; err != nil || written == len(p) {
			return written, err
		}
		s.extend()
	}
}

// Close never blocks: it omits the closing alert of TLS, as both protocols have their own.
func (s *Socket) Close() error { return s.tcp.Close() }

// ReadFrame reads a 32-bit length and returns that many bytes in a new slice.
func ReadFrame(r io.Reader, limit int) ([]byte, error) {
	var prefix [4]byte
	if _, err := io.ReadFull(r, prefix[:]); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(prefix[:])
	if int64(size) > int64(limit) {
		return nil, fmt.Errorf("the peer sent a frame of %d bytes, above the limit of %d; "+
			"check the port and the TLS settings", size, limit)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(r, frame)
	return frame, err
}

// Reuse empties a write buffer, and releases one that a large message has grown.
func Reuse(buf []byte) []byte {
	if cap(buf) > 4<<20 {
		return nil
	}
	return buf[:0]
}
