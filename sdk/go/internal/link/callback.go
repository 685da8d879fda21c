package link

import (
	"errors"
	"log/slog"
)

// Contain waits for the application's callback, and returns its panic as an error. The callback has
// its own goroutine, so that [runtime.Goexit] cannot end one of the client's.
func Contain(callback func()) error {
	result := make(chan error)
	go CallHandler(func() error { callback(); return nil }, func(o Outcome) { result <- o.Err })
	if err := <-result; err != errGoexit {
		return err
	}
	return errors.New("the callback ended its goroutine without returning")
}

// LogCallbackFailure logs the error of the named callback, if there is one.
func LogCallbackFailure(log *slog.Logger, name string, err error) {
	if err != nil {
		log.Error("a callback failed", withStack(err, "callback", name, "error", err)...)
	}
}
