package link

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHangingCallbackLeavesThePreviousTokenUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := jwt()
		var calls atomic.Int32
		cache := NewTokenCache(func(context.Context) (string, error) {
			if calls.Add(1) > 1 {
				<-t.Context().Done()
			}
			return text, nil
		}, slog.New(slog.DiscardHandler))
		for _, step := range []struct {
			wait  time.Duration
			calls int32
		}{{0, 1}, {599 * time.Second, 1}, {time.Second, 2}, {time.Second, 2}, {5 * time.Minute, 3}} {
			time.Sleep(step.wait)
			if token, err := cache.Current(t.Context()); err != nil || token.Text != text || calls.Load() != step.calls {
				t.Fatalf("step %v: %d calls, error %v", step, calls.Load(), err)
			}
		}
		time.Sleep(5 * time.Minute)
		if _, err := cache.Current(t.Context()); !errors.Is(err, errCallbackTimeout) {
			t.Fatalf("after the expiry: %v", err)
		}
	})
}

func TestTokenFileMayHaveABOM(t *testing.T) {
	text := jwt()
	wide := strings.Join(strings.Split(text+"\r\n", ""), "\x00")
	for _, file := range []string{
		"\ufeff" + text, "\ufeff" + text + "\r\n", "\xff\xfe" + wide + "\x00", "\xfe\xff\x00" + wide,
	} {
		if token, err := parseToken(file); err != nil || token.Text != text {
			t.Errorf("%q: %v", file, err)
		}
	}
}

func TestConcurrentCallersShareOneCall(t *testing.T) {
	down := errors.New("the provider is down")
	for _, test := range []struct {
		name           string
		takes, timeout time.Duration
		result, want   error
	}{
		{"success", time.Second, time.Hour, nil, nil},
		{"failure", time.Second, time.Hour, down, down},
		{"hang", time.Hour, time.Hour, nil, errCallbackTimeout},
		{"overlapping deadlines", time.Hour, time.Second, nil, context.DeadlineExceeded},
		{"consecutive deadlines", time.Hour, time.Microsecond, nil, context.DeadlineExceeded},
	} {
		synctest.Test(t, func(t *testing.T) {
			cache, calls := cacheWithFirstCall(func(context.Context) error {
				Sleep(t.Context(), test.takes)
				return test.result
			})
			var callers sync.WaitGroup
			for range 10 {
				callers.Go(func() {
					if err := currentWithin(cache, test.timeout); !errors.Is(err, test.want) {
						t.Errorf("%s: %v", test.name, err)
					}
				})
				time.Sleep(time.Millisecond)
			}
			callers.Wait()
			time.Sleep(callbackTimeout)
			if calls.Load() != 1 {
				t.Errorf("%s: %d calls", test.name, calls.Load())
			}
			if err := currentWithin(cache, time.Second); err != nil {
				t.Errorf("%s: after the recovery: %v", test.name, err)
			}
		})
	}
}

func TestDeadlineOfOneCallerFailsNoOther(t *testing.T) {
	// The first caller leaves after 2 s, which cancels the callback unless the second has arrived.
	for arrival, want := range map[time.Duration]int32{time.Second: 1, 3 * time.Second: 2} {
		synctest.Test(t, func(t *testing.T) {
			cache, calls := cacheWithFirstCall(func(ctx context.Context) error {
				time.Sleep(4 * time.Second)
				return ctx.Err()
			})
			go currentWithin(cache, 2*time.Second)
			time.Sleep(arrival)
			if err := currentWithin(cache, time.Hour); err != nil || calls.Load() != want {
				t.Errorf("arrival after %v: %d calls, error %v", arrival, calls.Load(), err)
			}
		})
	}
}

func TestNoCallStartsAfterTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, calls := cacheWithFirstCall(context.Cause)
		for range 20 {
			err := currentWithin(cache, 0)
			if synctest.Wait(); !errors.Is(err, context.DeadlineExceeded) || calls.Load() != 0 {
				t.Fatalf("%d calls, error %v", calls.Load(), err)
			}
		}
	})
}

// cacheWithFirstCall counts the calls. Those after the first succeed at once.
func cacheWithFirstCall(first func(context.Context) error) (*TokenCache, *atomic.Int32) {
	var calls atomic.Int32
	return NewTokenCache(func(ctx context.Context) (string, error) {
		if calls.Add(1) == 1 {
			return jwt(), first(ctx)
		}
		return jwt(), nil
	}, slog.New(slog.DiscardHandler)), &calls
}

func currentWithin(cache *TokenCache, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	_, err := cache.Current(ctx)
	return err
}

func jwt() string {
	claims := fmt.Appendf(nil, `{"sub":"ü?>~","exp":%d}`, time.Now().Unix()+1200)
	return "eyJ9." + base64.RawURLEncoding.EncodeToString(claims) + ".s3cret"
}
