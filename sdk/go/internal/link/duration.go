package link

import (
	"cmp"
	"time"
)

// Milliseconds rounds away from zero, because 0 often means no limit.
func Milliseconds(d time.Duration) int64 {
	return d.Milliseconds() + int64(cmp.Compare(d%time.Millisecond, 0))
}
