package link

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tanda.invalid/tanda"
)

type refusal bool

func (r refusal) Error() string   { return "refused" }
func (r refusal) Retryable() bool { return bool(r) }

// Each host lists its IP addresses, whose names select their behaviour.
func TestDialerSchedule(t *testing.T) {
	original := lookupHost
	defer func() { lookupHost = original }()
	lookupHost = func(ctx context.Context, host string) ([]string, error) {
		if host == "nodns" {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return strings.Split(host, "+"), nil
	}
	for want, d := range map[string]Dialer[string]{
		"dead 0s, closed 250ms, up 250ms: up <nil>": {Addrs: []string{"dead+closed:1", "up:1"}},
		"slow 0s, up 1s, discard slow: up <nil>":    {Addrs: []string{"slow:1", "up:1"}},
		"slow 0s, slow 1s, slow 2s, slow 3s, discard slow, discard slow, discard slow: slow <nil>": {
			Addrs: []string{"slow:1"}, Balanced: true,
		},
		"up 250ms: up <nil>":                                {Addrs: []string{"nodns:1", "up:1"}},
		"cached 0s: cached <nil>":                           {Addrs: []string{"nodns:1"}, Known: []Target{{"nodns:1", "cached:1"}}},
		"b 0s: b <nil>":                                     {Addrs: []string{"a+b:1"}, Previous: Target{"a+b:1", "a:1"}},
		"denied 0s:  refused":                               {Addrs: []string{"denied+up:1"}},
		"electing 0s, closed 0s:  refused":                  {Addrs: []string{"electing+closed:1"}},
		"electing 0s, dead 0s, electing 1s: electing <nil>": {Addrs: []string{"electing+dead:1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var events []string
			start := time.Now()
			d.Discard = func(c string) { events = append(events, "discard "+c) }
			d.Open = func(ctx context.Context, a *Attempt) (string, error) {
				ip := strings.TrimSuffix(a.IP, ":1")
				mu.Lock()
				events = append(events, fmt.Sprint(ip, " ", time.Since(start)))
				mu.Unlock()
				if a.accepted.Store(ip == "slow"); ip == "slow" || ip == "dead" {
					<-ctx.Done()
				}
				switch {
				case ip == "dead", ip == "closed":
					return "", tanda.ErrDisconnected
				case ip == "denied", ip == "electing" && !a.repeat:
					return "", refusal(ip == "electing")
				}
				return ip, nil
			}
			winner, err := d.Dial(t.Context())
			if got := fmt.Sprint(strings.Join(events, ", "), ": ", winner, " ", err); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		})
	}
}
