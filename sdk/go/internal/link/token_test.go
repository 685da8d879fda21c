//go:build go1.25

package link

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestHangingCallbackLeavesThePreviousTokenUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		claims := fmt.Appendf(nil, `{"sub":"ü?>~","exp":%d}`, time.Now().Unix()+1200)
		text := "eyJ9." + base64.RawURLEncoding.EncodeToString(claims) + ".s3cret"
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
