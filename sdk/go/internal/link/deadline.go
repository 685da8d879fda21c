package link

import (
	"fmt"
	"time"
)

const ticksPerTimeout = 16

// WatchRequests closes the socket when a reply is overdue, because the two sides may then disagree
// about the state of the connection. age adds a tick to each unanswered request, and returns the
// highest count. The default timeout is 60 s.
func WatchRequests(s *Socket, done <-chan struct{}, timeout time.Duration, age func() int) {
	timeout = Default(timeout, time.Minute)
	ticker := time.NewTicker(max(timeout/ticksPerTimeout, time.Millisecond))
	defer ticker.Stop()
	for age() <= ticksPerTimeout {
		select {
		case <-ticker.C:
		case <-done:
			return
		}
	}
	s.abort(fmt.Errorf("the broker gave no reply in %v", timeout))
}
