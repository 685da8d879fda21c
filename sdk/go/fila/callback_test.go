package fila

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/filawire"
	"tanda.invalid/tanda/internal/testenv"
)

// faults are the ways in which a function can fail without a result.
var faults = map[string]func(){"panic": func() { panic("a bug") }, "exit": runtime.Goexit}

// faulty is a log handler and a tracer that calls fault in one method.
type faulty struct {
	method string
	fault  func()
}

func (f faulty) enter(method string) {
	if method == f.method {
		f.fault()
	}
}

func (f faulty) Enabled(context.Context, slog.Level) bool  { f.enter("Enabled"); return true }
func (f faulty) Handle(context.Context, slog.Record) error { f.enter("Handle"); return nil }
func (f faulty) WithAttrs([]slog.Attr) slog.Handler        { f.enter("WithAttrs"); return f }
func (f faulty) WithGroup(string) slog.Handler             { return f }

func (f faulty) StartSend(context.Context, Message) (map[string]string, func(Receipt, error)) {
	f.enter("StartSend")
	return nil, func(Receipt, error) { f.enter("the end of a send") }
}

func (f faulty) StartProcess(ctx context.Context, _ *Delivery) (context.Context, func(error)) {
	f.enter("StartProcess")
	return ctx, func(error) { f.enter("the end of a run") }
}

// failAndReconnect fails one job, loses the connection, and checks that the client still works.
func failAndReconnect(t *testing.T, opts *Options) {
	addr, sessions := listen(t, handshakeReply{Capabilities: plainBroker})
	client := connect(t, addr, opts)
	first := receive(t, sessions)
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() {
		fail := func(context.Context, *Delivery) error { return errors.New("no") }
		stopped <- client.Consumer().Work(ctx, "q", nil, fail)
	}()
	first.subscriber().deliver(1, 0, time.Hour)
	first.reply(first.expect(filawire.Nack), make([]Code, 1))
	stop()
	if err := receive(t, stopped); err != nil {
		t.Fatal(err)
	}
	first.Close()
	second := receive(t, sessions)
	go func() {
		_, err := client.Producer().Enqueue(t.Context(), Message{Queue: "q"})
		stopped <- err
	}()
	second.confirm(second.expect(filawire.Enqueue))
	if err := receive(t, stopped); err != nil {
		t.Fatal(err)
	}
}

func TestAFaultyLoggerChangesNothing(t *testing.T) {
	for way, fault := range faults {
		for _, method := range []string{"Enabled", "Handle", "WithAttrs"} {
			t.Run(way+" in "+method, func(t *testing.T) {
				failAndReconnect(t, &Options{Logger: slog.New(faulty{method, fault})})
			})
		}
	}
}

func TestAFaultyCallbackIsOnlyLogged(t *testing.T) {
	cases := map[string]*Options{}
	for way, fault := range faults {
		onChange := func(tanda.State, error) { fault() }
		cases[way+" in OnChange"] = &Options{Reconnect: tanda.Reconnect{OnChange: onChange}}
	}
	methods := []string{"StartSend", "the end of a send", "StartProcess", "the end of a run"}
	for _, method := range methods {
		cases["panic in "+method] = &Options{Tracer: faulty{method, faults["panic"]}}
	}
	for name, opts := range cases {
		t.Run(name, func(t *testing.T) {
			var log testenv.Log
			opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
			failAndReconnect(t, opts)
			if !strings.Contains(log.String(), "a callback failed") {
				t.Errorf("the log lacks the failure: %s", &log)
			}
		})
	}
}

func TestAFaultyTokenCallbackFailsTheLogin(t *testing.T) {
	addr, _ := listen(t, handshakeReply{Capabilities: plainBroker})
	for way, fault := range faults {
		token := func(context.Context) (string, error) { fault(); return "", nil }
		_, err := Dial(t.Context(), addr, &Options{Token: token})
		if err == nil || !strings.Contains(err.Error(), "the token callback failed") {
			t.Errorf("%s gave %v", way, err)
		}
	}
}
