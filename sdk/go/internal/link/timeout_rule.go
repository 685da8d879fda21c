package link

import "context"

// TimeoutRule converts the error of a timed-out handler to the result that its worker settles by.
type TimeoutRule func(headers map[string]string, attempt int, timeout error) error

type timeoutRuleKey struct{}

// WithTimeoutRule gives rule to the worker that is started with the returned context.
func WithTimeoutRule(ctx context.Context, rule TimeoutRule) context.Context {
	return context.WithValue(ctx, timeoutRuleKey{}, rule)
}

// TimeoutRuleOf returns the context's rule, or nil.
func TimeoutRuleOf(ctx context.Context) TimeoutRule {
	rule, _ := ctx.Value(timeoutRuleKey{}).(TimeoutRule)
	return rule
}
