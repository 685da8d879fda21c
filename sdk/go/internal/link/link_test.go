package link

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestInboxGrantsCreditInHalves(t *testing.T) {
	b := NewInbox[int](4)
	grants := []int{b.Open()}
	b.Start(func(n int) { grants = append(grants, n) })
	step := func(name string, want ...int) {
		t.Helper()
		if !slices.Equal(grants, want) {
			t.Fatalf("%s: granted %v, want %v", name, grants, want)
		}
	}
	for i := range 4 {
		b.Push(i)
	}
	if err := b.Push(4); err != ErrOverrun {
		t.Fatalf("a delivery without credit gave %v", err)
	}
	b.Next(t.Context())
	b.Next(t.Context())
	b.Release()
	step("one settled", 4)
	b.Release()
	step("half settled", 4, 2)

	b.Push(4)
	b.Push(5)
	b.Next(t.Context())
	b.Release()
	for want := 3; want <= 5; want++ {
		step("deliveries buffered", 4, 2)
		if got, err := b.Next(t.Context()); got != want || err != nil {
			t.Fatalf("got %d, %v; want %d", got, err, want)
		}
	}
	step("no reader waits", 4, 2)
	ctx, cancel := context.WithCancel(t.Context())
	b.Start(func(n int) {
		grants = append(grants, n)
		cancel()
	})
	b.Next(ctx)
	step("a reader waits", 4, 2, 1)
	if credit := b.Open(); credit != 1 {
		t.Fatalf("credit %d after a reconnect with 3 unsettled", credit)
	}
}

func TestBackoffDoublesUpToItsLimit(t *testing.T) {
	for attempt, want := range map[int]time.Duration{0: 100, 1: 200, 5: 3200, 6: 5000, 63: 5000, 1000: 5000} {
		if got := Backoff(100, 5000, attempt); got > want || got < want*3/4 {
			t.Errorf("attempt %d: %d, want about %d", attempt, got, want)
		}
	}
}

func TestReadFrameRefusesOversizedAndTruncatedFrames(t *testing.T) {
	for _, input := range []string{"\x00\x00", "\x00\x00\x00\x02a", "\x00\x00\x00\x03abc", "\xff\xff\xff\xff"} {
		if frame, err := ReadFrame(strings.NewReader(input), 2); err == nil {
			t.Errorf("%q gave %q", input, frame)
		}
	}
}

func TestLogCountsWhatItOmits(t *testing.T) {
	var text strings.Builder
	log := Limited(slog.New(slog.NewTextHandler(&text, nil)))
	for i := range 25 {
		log.With("number", i).Warn("failed")
	}
	log.Handler().Handle(t.Context(), slog.NewRecord(time.Now().Add(logWindow), slog.LevelWarn, "failed", 0))
	if got := text.String(); strings.Count(got, "\n") != 11 || !strings.HasSuffix(got, "omitted=15\n") {
		t.Fatal(got)
	}
}
