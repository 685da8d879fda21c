package jobs

import (
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"

	"tanda.invalid/tanda/internal/jsontype"
	"tanda.invalid/tanda/internal/link"
)

const maxResultBytes = 64 << 10

// Errors of [Client.Result]. See also [FailedError].
var (
	// ErrCancelled means that the job was cancelled, purged or replaced.
	ErrCancelled = errors.New("the job was cancelled")
	// ErrNoResult means that the job is unknown, or has completed without a result that the caller
	// can read. The error's text has the reason.
	ErrNoResult = errors.New("the job has no result")
)

// FailedError is the error of [Client.Result] for a job that has failed.
type FailedError struct {
	// Reason is the Error of the job's [Report].
	Reason string

	_ struct{}
}

func (e *FailedError) Error() string { return "the job has failed: " + e.Reason }

// ResultDefinition is a [Definition] whose handler returns a result of the type R.
type ResultDefinition[Args, R any] struct{ *Definition[Args] }

// Returns gives the job a result, which travels as the arguments do, but may be any JSON value.
// Call it after [Definition.Unique].
func (d *Definition[Args]) Returns[R any]() *ResultDefinition[Args, R] {
	return &ResultDefinition[Args, R]{d}
}

// Handle is [Definition.Handle] for a handler with a result. The broker stores the result of a
// tracked job or a part. If it cannot be encoded or exceeds 64 KiB, the job still completes.
func (d *ResultDefinition[Args, R]) Handle(
	worker *Worker, handler func(context.Context, *Job[Args]) (R, error),
) {
	if handler == nil {
		panic(link.ErrNilHandler)
	}
	d.handle(worker, handler)
}

// Result is [Client.Result] with the definition's type.
func (d *ResultDefinition[Args, R]) Result(
	ctx context.Context, client *Client, id TrackingID,
) (R, error) {
	return client.Result[R](ctx, id)
}

// Result waits as [Client.Wait] does, and decodes the job's result. For a job without one, the
// error is a [*FailedError], or matches [ErrCancelled] or [ErrNoResult].
func (c *Client) Result[R any](ctx context.Context, id TrackingID) (none R, _ error) {
	report, err := c.lastReport(ctx, id)
	if err != nil {
		return none, err
	}
	switch report.State {
	case Completed:
		return storedResult{report.Result, report.ResultError}.decode[R]()
	case Failed:
		return none, &FailedError{Reason: report.Error}
	case Cancelled:
		return none, ErrCancelled
	}
	return none, fmt.Errorf("%w: the job %q is %s; send it first, and read its result within "+
		"the queue's result-retention", ErrNoResult, id, report.State)
}

// storedResult is a result, or the reason why a job has none. The zero value is neither.
type storedResult struct {
	JSON       jsontext.Value `json:"result"`
	WhyMissing string         `json:"result_error"`
}

// encodeResult never quotes the value, which may be confidential.
func encodeResult(value any) storedResult {
	text, err := jsontype.Marshal(value)
	if form, ok := errors.AsType[*jsontype.FormError](err); ok {
		return storedResult{WhyMissing: "the result cannot be encoded: " + form.Problem}
	} else if err != nil {
		return storedResult{WhyMissing: "the result cannot be encoded: " + err.Error()}
	} else if len(text) > maxResultBytes {
		return storedResult{WhyMissing: fmt.Sprintf("the result has %d bytes of JSON, above the "+
			"limit of %d; store it elsewhere, and return its location", len(text), maxResultBytes)}
	}
	return storedResult{JSON: text}
}

func (s storedResult) decode[R any]() (none R, _ error) {
	var result R
	if s.WhyMissing != "" {
		return none, fmt.Errorf("%w: %s", ErrNoResult, s.WhyMissing)
	} else if json.Unmarshal(s.JSON, &result, jsontype.Options) != nil {
		mismatch := jsontype.Mismatch(reflect.TypeFor[R](), s.JSON, jsontype.Options)
		return none, fmt.Errorf("%w: %s; use the handler's type", ErrNoResult, mismatch)
	}
	return result, nil
}
