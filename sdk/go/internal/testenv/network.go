package testenv

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda/internal/link"
)

// Listen runs serve for each connection to the returned address, until the test ends.
func Listen(t *testing.T, serve func(net.Conn)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(10 * time.Second))
				serve(c)
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return listener.Addr().String()
}

// Ignore behaves like a frozen node, until the client closes the connection.
func Ignore(c net.Conn) { io.Copy(io.Discard, c) }

// Forward connects c to addr, until either side closes.
func Forward(c net.Conn, addr string) {
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	go func() {
		io.Copy(server, c)
		server.Close()
	}()
	io.Copy(c, server)
}

// Network connects clients to servers through pipes.
type Network struct {
	servers map[string]func(net.Conn)
	running sync.WaitGroup
}

// Simulate runs test with the clock of package synctest, and with a network in place of TCP.
func Simulate(t *testing.T, test func(*testing.T, *Network)) {
	original := link.DialTCP
	defer func() { link.DialTCP = original }()
	synctest.Test(t, func(t *testing.T) {
		network := &Network{servers: map[string]func(net.Conn){}}
		link.DialTCP = network.dial
		t.Cleanup(func() {
			synctest.Wait() // A dial can outlast its request.
			network.running.Wait()
		})
		test(t, network)
	})
}

// Listen runs serve for each connection to the returned address.
func (n *Network) Listen(serve func(net.Conn)) string {
	addr := fmt.Sprintf("127.0.0.1:%d", len(n.servers)+1)
	n.servers[addr] = serve
	return addr
}

func (n *Network) dial(_ *net.Dialer, _ context.Context, _, addr string) (net.Conn, error) {
	serve := n.servers[addr]
	if serve == nil {
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	n.running.Go(func() {
		defer server.Close()
		serve(server)
	})
	return client, nil
}
