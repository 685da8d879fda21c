// Package testenv has the helpers that the tests of both clients share.
package testenv

import (
	"encoding/hex"
	"encoding/json"
	"os"
	"runtime"
	"sync"
	"testing"
	"time"
)

// Hex is bytes that JSON has in hexadecimal.
type Hex []byte

// UnmarshalText implements [encoding.TextUnmarshaler].
func (h *Hex) UnmarshalText(text []byte) (err error) {
	*h, err = hex.DecodeString(string(text))
	return err
}

// Vector is an entry of the repository's test vectors.
type Vector struct {
	Name, Opcode, Op, Number string
	RequestID                uint32 `json:"request_id"`
	Frame, Body, Payload     Hex
	Fields, Header           json.RawMessage
}

// Vectors loads the test vectors of a protocol.
func Vectors(t testing.TB, protocol string) (frames, malformed []Vector) {
	var file struct{ Frames, Malformed []Vector }
	text, err := os.ReadFile("../../../test-vectors/" + protocol + "/frames.json")
	if err == nil {
		err = json.Unmarshal(text, &file)
	}
	if err != nil || len(file.Frames) == 0 || len(file.Malformed) == 0 {
		t.Fatalf("cannot load the vectors of %s: %v", protocol, err)
	}
	return file.Frames, file.Malformed
}

// Log collects a logger's output, which a test may read at any time.
type Log struct {
	mu   sync.Mutex
	text []byte
}

func (l *Log) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, p...)
	return len(p), nil
}

func (l *Log) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}

// CheckGoroutines fails the test if goroutines that it has started outlast it. A goroutine gets
// time to exit after it has signalled its end.
func CheckGoroutines(t *testing.T) {
	before := runtime.NumGoroutine()
	t.Cleanup(func() {
		for start := time.Now(); runtime.NumGoroutine() > before; time.Sleep(time.Millisecond) {
			if time.Since(start) > 20*time.Second {
				stacks := make([]byte, 1<<16)
				t.Fatalf("goroutines are left:\n%s", stacks[:runtime.Stack(stacks, true)])
			}
		}
	})
}
