package jobs

import (
	"context"
	"errors"
	"time"

	"tanda.invalid/tanda"
	"tanda.invalid/tanda/internal/link"
)

// outageWait equals the time for which a Fila client's calls wait for a connection.
const outageWait = 10 * time.Second

// outlast repeats an idempotent step while its errors are temporary, for up to outageWait.
func outlast(ctx context.Context, isTemporary func(error) bool, step func() error) error {
	err := step()
	if err == nil {
		return nil
	}
	giveUp := time.Now().Add(outageWait)
	for attempt := 0; isTemporary(err) && time.Now().Before(giveUp); attempt++ {
		delay := link.Backoff(50*time.Millisecond, 500*time.Millisecond, attempt)
		if cause := link.Sleep(ctx, delay); cause != nil {
			return errors.Join(cause, err)
		}
		err = step()
	}
	return err
}

// isBriefOutage reports whether a proxy had no node for a new connection, or the broker has closed it.
func isBriefOutage(err error) bool { return errors.Is(err, link.ErrGateway) || link.ClosedByPeer(err) }

// unsent is the failure of a step before a send. The job is not stored even if that step may have
// taken effect, so the error does not match [tanda.ErrOutcomeUnknown].
type unsent struct{ error }

func (e unsent) As(target any) bool { return errors.As(e.error, target) }

func (e unsent) Is(target error) bool {
	return target != tanda.ErrOutcomeUnknown && errors.Is(e.error, target)
}
