package link

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"tanda.invalid/tanda"
)

const callbackTimeout = 10 * time.Second

var (
	quotedJWT = regexp.MustCompile(`eyJ[\w.-]*`)

	errCallbackTimeout = fmt.Errorf("no result within %v", callbackTimeout)
	errAbandoned       = errors.New("no caller waits for the token")
)

// tokenCall is one call of the callback. It lasts until the callback returns or times out, even
// without waiters, because some callbacks ignore their context, such as an oauth2.TokenSource.
type tokenCall struct {
	waiters int
	cancel  context.CancelCauseFunc
	done    chan struct{}
	err     error // Set before done closes. It is errAbandoned if a cancelled callback has failed.
}

// startTokenCall uses only the values of ctx. finish receives the result before the waiters resume.
func startTokenCall(ctx context.Context, callback tanda.TokenFunc, finish func(*Token, error)) *tokenCall {
	limited, stop := context.WithTimeoutCause(context.WithoutCancel(ctx), callbackTimeout, errCallbackTimeout)
	ctx, cancel := context.WithCancelCause(limited)
	c := &tokenCall{cancel: cancel, done: make(chan struct{})}
	var text string
	var err error
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		if failure := Contain(func() { text, err = callback(ctx) }); failure != nil {
			err = failure
		}
	}()
	go func() {
		defer close(c.done)
		defer stop()
		var token *Token
		switch timeout := Await(limited, returned); {
		case timeout != nil:
			c.err = callbackError{timeout}
		case err == nil:
			token, c.err = parseToken(text)
		case context.Cause(ctx) == errAbandoned:
			c.err = errAbandoned
		default:
			c.err = callbackError{err}
		}
		finish(token, c.err)
	}()
	return c
}

// wait releases mu, which guards waiters, until the call or ctx ends. The last waiter cancels the
// callback, so that a closed client leaves no goroutine.
func (c *tokenCall) wait(ctx context.Context, mu *sync.Mutex) error {
	c.waiters++
	mu.Unlock()
	err := Await(ctx, c.done)
	mu.Lock()
	if c.waiters--; c.waiters == 0 {
		c.cancel(errAbandoned)
	}
	return err
}

type callbackError struct{ cause error }

func (e callbackError) Unwrap() error { return e.cause }

func (e callbackError) Error() string {
	return "the token callback failed: " + quotedJWT.ReplaceAllString(ErrorText(e.cause), "(token)")
}
