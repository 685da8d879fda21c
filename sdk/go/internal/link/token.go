package link

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"tanda.invalid/tanda"
)

const (
	callbackTimeout = 10 * time.Second
	minRenewalDelay = 500 * time.Millisecond
	maxRenewalDelay = time.Hour
)

var (
	wholeJWT  = regexp.MustCompile(`^[\w-]+\.([\w-]+)\.[\w-]*$`)
	quotedJWT = regexp.MustCompile(`eyJ[\w.-]*`)

	errCallbackTimeout = fmt.Errorf("no result within %v", callbackTimeout)
)

// Token is a JWT. The client reads its times, and leaves its verification to the broker.
type Token struct {
	Text      string
	claims    struct{ Iat, Exp float64 }
	refreshAt time.Time
}

func parseToken(text string) (*Token, error) {
	t := &Token{Text: strings.TrimSpace(text)}
	if parts := wholeJWT.FindStringSubmatch(t.Text); parts != nil {
		claims, _ := base64.RawURLEncoding.DecodeString(parts[1])
		json.Unmarshal(claims, &t.claims) // A failure leaves Exp unset.
	}
	switch {
	case t.claims.Exp == 0:
		return nil, errors.New("the token is not a JWT with exp; supply only the access token")
	case !t.valid():
		return nil, fmt.Errorf("the token expired %.0f s ago; renew it, or correct the clock", unixNow()-t.claims.Exp)
	}
	return t, nil
}

func unixNow() float64 { return float64(time.Now().UnixMilli()) / 1000 }

func (t *Token) valid() bool { return t != nil && unixNow() < t.claims.Exp }

// renewalDelay is half of the remaining lifetime. Iat corrects for a local clock that is behind.
func (t *Token) renewalDelay() time.Duration {
	seconds := (t.claims.Exp - max(unixNow(), t.claims.Iat)) / 2
	return time.Duration(min(max(seconds, minRenewalDelay.Seconds()), maxRenewalDelay.Seconds()) * float64(time.Second))
}

// TokenCache caches the results of the application's callback.
type TokenCache struct {
	callback tanda.TokenFunc
	log      *slog.Logger
	calling  chan struct{} // A lock whose wait ends with a context.
	token    atomic.Pointer[Token]
}

// NewTokenCache returns nil if callback is nil.
func NewTokenCache(callback tanda.TokenFunc, log *slog.Logger) *TokenCache {
	if callback == nil {
		return nil
	}
	return &TokenCache{callback: callback, log: log, calling: make(chan struct{}, 1)}
}

// Current returns an unexpired token: the previous one if the callback fails.
func (c *TokenCache) Current(ctx context.Context) (*Token, error) {
	limited, cancel := context.WithTimeoutCause(ctx, callbackTimeout, errCallbackTimeout)
	defer cancel()
	select {
	case c.calling <- struct{}{}:
		defer func() { <-c.calling }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	previous := c.token.Load()
	if previous.valid() && time.Now().Before(previous.refreshAt) {
		return previous, nil
	}
	t, err := c.call(limited)
	if err != nil {
		if previous.valid() {
			// This also applies if ctx has ended, or callers with short deadlines would all fail.
			c.token.Store(previous.refreshedAfter(previous.renewalDelay()))
		}
		if ctx.Err() != nil || !previous.valid() {
			return nil, Disconnected(err)
		}
		c.log.Warn("cannot renew the token", "error", err)
		return previous, nil
	}
	c.token.Store(t.refreshedAfter(t.renewalDelay()))
	return t, nil
}

// Invalidate makes Current call the callback, unless the cache already has another token.
func (c *TokenCache) Invalidate(t *Token) {
	if cached := c.token.Load(); cached.Text == t.Text {
		c.token.CompareAndSwap(cached, cached.refreshedAfter(0))
	}
}

func (t Token) refreshedAfter(d time.Duration) *Token {
	t.refreshAt = time.Now().Add(d)
	return &t
}

// call uses a goroutine, because some callbacks ignore ctx, such as an oauth2.TokenSource.
func (c *TokenCache) call(ctx context.Context) (*Token, error) {
	var text string
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		text, err = c.callback(ctx)
	}()
	if err := Await(ctx, done); err != nil {
		return nil, callbackError{err}
	}
	if err != nil {
		return nil, callbackError{err}
	}
	return parseToken(text)
}

type callbackError struct{ cause error }

func (e callbackError) Unwrap() error { return e.cause }

func (e callbackError) Error() string {
	return "the token callback failed: " + quotedJWT.ReplaceAllString(e.cause.Error(), "(token)")
}
