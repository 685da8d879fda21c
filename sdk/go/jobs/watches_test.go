package jobs

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/testenv"
	"tanda.invalid/tanda/manage"
)

const watched = TrackingID("1:q:1:a:0::k")

// watchPeer is the broker's end of a connection for watches.
type watchPeer struct {
	net.Conn
	upgrade  *http.Request
	requests chan watchRequest
}

func (p *watchPeer) push(id uint64, report string) {
	fmt.Fprintf(p, `{"id":%d,"report":%s}`+"\n", id, report)
}

// reportServer answers with "STATUS BODY" from answer, and accepts an upgrade if that is "".
type reportServer struct {
	client *Client
	peers  chan *watchPeer
	answer func(*http.Request) string
}

func simulateReports(t *testing.T, test func(*testing.T, *reportServer)) {
	testenv.Simulate(t, func(t *testing.T, network *testenv.Network) {
		s := &reportServer{peers: make(chan *watchPeer, 10)}
		s.answer = func(*http.Request) string { return "" }
		unreachable := "127.0.0.1:9999"
		url := "http://user:secret@" + unreachable + "," + network.Listen(s.serve) + "/mq"
		s.client, _ = NewClient(url, &Options{VHost: "v"})
		defer s.client.Close(t.Context())
		test(t, s)
	})
}

func (s *reportServer) serve(c net.Conn) {
	input := bufio.NewReader(c)
	r, err := http.ReadRequest(input)
	if err != nil {
		return
	} else if status, body, ok := strings.Cut(s.answer(r), " "); ok {
		fmt.Fprintf(c, "HTTP/1.1 %s X\r\n\r\n%s", status, body)
		return
	}
	fmt.Fprint(c, "HTTP/1.1 101 X\r\nConnection: upgrade\r\nUpgrade: tanda-reports\r\n\r\n")
	peer := &watchPeer{c, r, make(chan watchRequest, 1000)}
	defer close(peer.requests)
	s.peers <- peer
	for lines := json.NewDecoder(input); ; {
		var request watchRequest
		if lines.Decode(&request) != nil {
			return
		}
		peer.requests <- request
	}
}

// watch passes on each state with its progress, or the error.
func (s *reportServer) watch(ctx context.Context) <-chan string {
	seen := make(chan string)
	go func() {
		defer close(seen)
		for report, err := range s.client.Watch(ctx, watched) {
			if err != nil {
				seen <- err.Error()
			} else {
				seen <- string(report.State) + string(report.Progress)
			}
		}
	}()
	return seen
}

func expect(t *testing.T, seen <-chan string, want ...string) {
	t.Helper()
	for _, want := range want {
		if got := <-seen; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAllWaitsShareOneConnectionWithTheClientsOptions(t *testing.T) {
	simulateReports(t, func(t *testing.T, s *reportServer) {
		var waits sync.WaitGroup
		for i := range 500 {
			waits.Go(func() {
				id := watched + TrackingID(fmt.Sprint(i))
				if got, err := s.client.Result[TrackingID](t.Context(), id); got != id {
					t.Error(got, err)
				}
			})
		}
		peer := <-s.peers
		for range 500 {
			r := <-peer.requests
			peer.push(r.ID, fmt.Sprintf(`{"state":"completed","result":%q}`, r.Handle))
		}
		waits.Wait()
		synctest.Wait()
		user, password, _ := peer.upgrade.BasicAuth()
		got := []string{peer.upgrade.RequestURI, peer.upgrade.Header.Get("Upgrade"), user, password}
		want := []string{"/mq/api/tanda/vhosts/v/reports", "tanda-reports", "user", "secret"}
		if !slices.Equal(got, want) || len(s.peers)+len(peer.requests) > 0 {
			t.Error(got, len(s.peers), len(peer.requests))
		}
	})
}

func TestAWatchIsRepeatedAfterSilenceWithoutRepeatingItsReport(t *testing.T) {
	simulateReports(t, func(t *testing.T, s *reportServer) {
		seen, first := s.watch(t.Context()), <-s.peers
		first.push((<-first.requests).ID, `{"state":"running","progress":null}`)
		expect(t, seen, "running")
		time.Sleep(10 * time.Second)
		fmt.Fprintln(first)
		start, second := time.Now(), <-s.peers
		if silence := time.Since(start).Truncate(time.Second); silence != maxSilence {
			t.Error("reconnected after", silence)
		}
		id := (<-second.requests).ID
		second.push(id, `{"state":"running","progress":null}`)
		synctest.Wait()
		second.push(id, `{"state":"cancelled"}`)
		expect(t, seen, "cancelled", "")
	})
}

func TestASlowWatchGetsTheLatestReportAlsoFromAClosedConnection(t *testing.T) {
	simulateReports(t, func(t *testing.T, s *reportServer) {
		seen, peer := s.watch(t.Context()), <-s.peers
		id := (<-peer.requests).ID
		for i := range 100 {
			peer.push(id, fmt.Sprintf(`{"state":"running","progress":%d}`, i))
			synctest.Wait()
		}
		peer.push(id, `{"state":"failed"}`)
		peer.Close()
		synctest.Wait()
		expect(t, seen, "running0", "failed", "")
	})
}

func TestAWaitEndsWithItsContextOrItsClient(t *testing.T) {
	simulateReports(t, func(t *testing.T, s *reportServer) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		seen, peer := s.watch(ctx), <-s.peers
		id := (<-peer.requests).ID
		peer.push(id, `{"state":"waiting"}`)
		const timeout = "the job has not ended: context deadline exceeded; it is still waiting"
		expect(t, seen, "waiting", timeout, "")
		if end := <-peer.requests; end != (watchRequest{ID: id}) {
			t.Error(end)
		}
		time.AfterFunc(time.Second, func() { s.client.Close(t.Context()) })
		if _, err := s.client.Wait(t.Context(), watched); !errors.Is(err, tanda.ErrClosed) {
			t.Error(err)
		}
	})
}

func TestARefusedWatchFailsWithTheErrorOfTheRoute(t *testing.T) {
	simulateReports(t, func(t *testing.T, s *reportServer) {
		const refusal = `"error":{"code":"forbidden","message":"no"}}`
		s.answer = func(r *http.Request) string {
			return map[string]string{"": "403 {" + refusal}[r.Header.Get("Upgrade")]
		}
		go func() {
			peer := <-s.peers
			fmt.Fprintf(peer, `{"id":%d,"status":403,%s`+"\n", (<-peer.requests).ID, refusal)
		}()
		_, err := s.client.Wait(t.Context(), watched)
		if !errors.Is(err, manage.Code("forbidden")) {
			t.Error(err)
		}
	})
}

func TestAHandleThatWouldCloseTheConnectionIsPolled(t *testing.T) {
	simulateReports(t, func(t *testing.T, s *reportServer) {
		s.answer = func(r *http.Request) string {
			return map[string]string{"": `200 {"state":"failed"}`}[r.Header.Get("Upgrade")]
		}
		long := watched + TrackingID(strings.Repeat("x", maxRequestBytes))
		state, err := s.client.Wait(t.Context(), long)
		if synctest.Wait(); state != Failed || len((<-s.peers).requests) > 0 {
			t.Error(state, err)
		}
	})
}

func TestWaitsPollABrokerWithoutReportsAndShareTheirUpgrades(t *testing.T) {
	for _, refusal := range []string{
		`404 {"error":{"code":"not_found"}}`, `409 {"error":{"code":"needs_finalize"}}`,
	} {
		simulateReports(t, func(t *testing.T, s *reportServer) {
			var upgrades atomic.Int32
			end := time.Now().Add(5 * time.Second)
			s.answer = func(r *http.Request) string {
				switch path := r.URL.Path; {
				case strings.HasSuffix(path, "/reports"):
					upgrades.Add(1)
					return refusal
				case strings.Contains(path, "/reports/"):
					return refusal
				case time.Now().Before(end):
					return `200 {"queue":"q","message":{"state":"ready"}}`
				}
				return `200 {"outcome":{"kind":"completed"}}`
			}
			var waits sync.WaitGroup
			for range 20 {
				waits.Go(func() { expect(t, s.watch(t.Context()), "waiting", "completed", "") })
			}
			if waits.Wait(); upgrades.Load() > 12 {
				t.Error(upgrades.Load(), "upgrades")
			}
			if _, err := s.client.Result[int](t.Context(), watched); !errors.Is(err, ErrNoResult) {
				t.Error(err)
			}
			if cancelled, err := s.client.Cancel(t.Context(), watched); !cancelled {
				t.Error(err)
			}
		})
	}
}
