package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"tanda.invalid/tanda"
)

// Renewable is a connection whose token can be replaced.
type Renewable interface {
	RenewToken(ctx context.Context, token string) error
	// Done is closed when the connection has ended.
	Done() <-chan struct{}
}

// TokenLogin logs a client's connections in with tokens, and renews each login while its connection
// lasts.
type TokenLogin[C Renewable] struct {
	tokens   *TokenCache
	refusal  error
	loggedIn atomic.Bool
	renewing sync.Map // The keys are connections, because dial may return one that is already open.
}

// NewTokenLogin takes the protocol's error for refused credentials. callback may be nil.
func NewTokenLogin[C Renewable](callback tanda.TokenFunc, refusal error, log *slog.Logger) *TokenLogin[C] {
	return &TokenLogin[C]{tokens: NewTokenCache(callback, log), refusal: refusal}
}

// Open calls dial with a token, or with "" if the client has no callback.
func (l *TokenLogin[C]) Open(ctx context.Context, dial func(token string) (C, error)) (c C, err error) {
	if l.tokens == nil {
		return dial("")
	}
	token, err := l.tokens.Current(ctx)
	if err != nil {
		return c, err
	}
	if c, err = dial(token.Text); err == nil {
		l.loggedIn.Store(true)
		if _, known := l.renewing.LoadOrStore(c, nil); known {
			return c, nil
		}
		ctx, cancel := context.WithCancel(context.Background())
		go func() {
			<-c.Done()
			l.renewing.Delete(c)
			cancel()
		}()
		go l.renew(ctx, c, token)
	} else if errors.Is(err, l.refusal) && l.loggedIn.Load() {
		// Unlike a password, the next token may be accepted. Wrapping err would stop the client.
		l.tokens.Invalidate(token)
		err = Disconnected(fmt.Errorf("the broker refused the token: %v", err))
	}
	return c, err
}

func (l *TokenLogin[C]) renew(ctx context.Context, c C, accepted *Token) {
	for latest := accepted; Sleep(ctx, accepted.renewalDelay()) == nil; {
		l.tokens.Invalidate(latest)
		next, err := l.tokens.Current(ctx)
		if err == nil && next.Text != accepted.Text {
			err = c.RenewToken(ctx, next.Text)
		}
		if next != nil {
			latest = next
		}
		if err == nil {
			accepted = next
		} else if ctx.Err() == nil && !errors.Is(err, tanda.ErrClosed) {
			l.tokens.log.Warn("cannot renew the token", "error", err)
		}
	}
}
