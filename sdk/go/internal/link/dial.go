package link

import (
	"context"
	"net"
	"time"
)

const attemptDelay = 250 * time.Millisecond // RFC 8305, section 5.

// dialHost connects to any address of a host. A [net.Dialer] gives each address of one family at
// least 2 s, so silent ones can use up the timeout.
func dialHost(ctx context.Context, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	hosts := []string{host}
	if host != "" {
		hosts, err = net.DefaultResolver.LookupHost(ctx, host)
	}
	if err != nil {
		return nil, err
	}
	return dialFirst(ctx, hosts, func(ctx context.Context, host string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	})
}

// dialFirst starts an attempt after each failure or attemptDelay, and returns the first connection.
func dialFirst(ctx context.Context, hosts []string, dial func(context.Context, string) (net.Conn, error)) (first net.Conn, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		conn net.Conn
		err  error
	}
	results := make(chan result)
	err = &net.AddrError{Err: "the host has no address"}
	for running := 0; running > 0 || len(hosts) > 0; {
		if len(hosts) > 0 {
			go func(host string) {
				conn, err := dial(ctx, host)
				results <- result{conn, err}
			}(hosts[0])
			hosts, running = hosts[1:], running+1
		}
		select {
		case <-time.After(attemptDelay):
		case r := <-results:
			running--
			if first == nil {
				first, err = r.conn, r.err
			} else if r.conn != nil {
				r.conn.Close()
			}
			if first != nil {
				hosts = nil
				cancel()
			}
		}
	}
	return first, err
}
