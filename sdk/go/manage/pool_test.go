package manage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/testenv"
)

// node keeps its connections open, and answers each request after its latency.
type node struct {
	latency time.Duration
	// cuts is the number of the request whose connection the node closes instead.
	cuts int32
	// idleLimit is the time after which the node closes an idle connection, unless it is 0.
	idleLimit time.Duration

	accepted, open, requests atomic.Int32
}

func (n *node) serve(c net.Conn) {
	n.accepted.Add(1)
	n.open.Add(1)
	defer n.open.Add(-1)
	for buffered := bufio.NewReader(c); ; {
		r, err := http.ReadRequest(buffered)
		if err != nil {
			return
		}
		io.Copy(io.Discard, r.Body)
		if n.requests.Add(1) == n.cuts {
			return
		}
		time.Sleep(n.latency)
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
		if n.idleLimit > 0 {
			c.SetReadDeadline(time.Now().Add(n.idleLimit))
		}
	}
}

func connect(t *testing.T, addrs ...string) *Client {
	client, err := New("http://"+strings.Join(addrs, ","), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func read(ctx context.Context, c *Client) error {
	_, err := c.JobSettings(ctx, "q")
	return err
}

func change(ctx context.Context, c *Client) error {
	_, err := c.CreateQueue(ctx, "q", nil)
	return err
}

// burst makes concurrent calls, and returns the errors of those that fail.
func burst(t *testing.T, c *Client, calls int, call func(context.Context, *Client) error) (failures []error) {
	var mu sync.Mutex
	var running sync.WaitGroup
	for range calls {
		running.Go(func() {
			if err := call(t.Context(), c); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failures = append(failures, err)
			}
		})
	}
	running.Wait()
	return failures
}

func TestABurstSharesEightConnectionsAndMayOutlastTheTimeout(t *testing.T) {
	for _, call := range []func(context.Context, *Client) error{read, change} {
		testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
			n := &node{latency: time.Second}
			failures := burst(t, connect(t, network.Listen(n.serve)), 400, call)
			if len(failures) > 0 || n.accepted.Load() != 8 || n.requests.Load() != 400 {
				t.Errorf("%d requests on %d connections; %v", n.requests.Load(), n.accepted.Load(), failures)
			}
		})
	}
}

func TestReadsThatWaitForTheirTurnStayWithTheirHost(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		first, second := &node{latency: 100 * time.Millisecond}, new(node)
		failures := burst(t, connect(t, network.Listen(first.serve), network.Listen(second.serve)), 400, read)
		if len(failures) > 0 || second.accepted.Load() > 0 {
			t.Errorf("the second host got %d requests; %v", second.requests.Load(), failures)
		}
	})
}

func TestReadsThatWaitForASilentHostMoveOnTogether(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		client := connect(t, network.Listen(testenv.Ignore), network.Listen(new(node).serve))
		start := time.Now()
		if failures := burst(t, client, 400, read); len(failures) > 0 || time.Since(start) > 2*time.Second {
			t.Errorf("after %v: %v", time.Since(start), failures)
		}
	})
}

func TestChangesThatWaitForASilentHostFailWithoutDoubt(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		client := connect(t, network.Listen(testenv.Ignore))
		// When these calls time out, eight of the burst get their connections.
		go burst(t, client, 8, change)
		time.Sleep(time.Second)
		start := time.Now()
		failures := burst(t, client, 400, change)
		var inDoubt int32
		for _, err := range failures {
			if errors.Is(err, tanda.ErrOutcomeUnknown) {
				inDoubt++
			}
		}
		if len(failures) != 400 || inDoubt != 8 || time.Since(start) > time.Minute {
			t.Errorf("%d failed after %v, and %d are in doubt", len(failures), time.Since(start), inDoubt)
		}
	})
}

func TestAContextEndsTheWaitForATurn(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		n := &node{latency: 5 * time.Second}
		client := connect(t, network.Listen(n.serve))
		var running sync.WaitGroup
		running.Go(func() { burst(t, client, 8, change) })
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := change(ctx, client)
		if running.Wait(); err != context.DeadlineExceeded || n.requests.Load() != 8 {
			t.Errorf("%v after %d requests", err, n.requests.Load())
		}
	})
}

func TestAConnectionThatTheBrokerClosedWhileIdleIsReplaced(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		n := &node{idleLimit: time.Millisecond}
		client := connect(t, network.Listen(n.serve))
		for range 2 {
			if err := change(t.Context(), client); err != nil {
				t.Error(err)
			}
			synctest.Sleep(n.idleLimit)
		}
		if n.accepted.Load() != 2 || n.requests.Load() != 2 {
			t.Errorf("%d requests on %d connections", n.requests.Load(), n.accepted.Load())
		}
	})
}

func TestOnlyAReadIsRepeatedAfterAReusedConnectionEnds(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		n := &node{cuts: 2}
		client := connect(t, network.Listen(n.serve))
		if err := errors.Join(read(t.Context(), client), read(t.Context(), client)); err != nil {
			t.Error(err)
		}
		n = &node{cuts: 2}
		client = connect(t, network.Listen(n.serve))
		err := errors.Join(read(t.Context(), client), change(t.Context(), client))
		if !errors.Is(err, tanda.ErrOutcomeUnknown) || n.requests.Load() != 2 {
			t.Errorf("%v after %d requests", err, n.requests.Load())
		}
	})
}

func TestOnlyAReadIsRepeatedAfterANewConnectionEnds(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		if err := read(t.Context(), connect(t, network.Listen((&node{cuts: 1}).serve))); err != nil {
			t.Error(err)
		}
		n := &node{cuts: 1}
		err := change(t.Context(), connect(t, network.Listen(n.serve)))
		if !errors.Is(err, tanda.ErrOutcomeUnknown) || n.requests.Load() != 1 {
			t.Errorf("%v after %d requests", err, n.requests.Load())
		}
	})
}

func TestIdleConnectionsEndWithCloseOrSoonWithoutIt(t *testing.T) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		n := new(node)
		client := connect(t, network.Listen(n.serve))
		for name, end := range map[string]func(){"Close": client.Close, "time": func() { time.Sleep(idleTimeout) }} {
			err := read(t.Context(), client)
			before := n.open.Load()
			end()
			if synctest.Wait(); err != nil || before != 1 || n.open.Load() != 0 {
				t.Errorf("%s: %d connections, then %d; %v", name, before, n.open.Load(), err)
			}
		}
	})
}
