package jobs

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"tanda.invalid/tanda/manage"
)

// Limits apply to all workers of a queue together. A zero field sets no limit.
type Limits struct {
	Rate Rate
	// RunningPerTenant is the most jobs of one tenant that run at a time.
	RunningPerTenant int

	_ struct{}
}

// Rate lets at most Limit jobs start in any period Per, in the whole queue or for each tenant.
type Rate struct {
	Limit      int
	Per        time.Duration
	EachTenant bool

	_ struct{}
}

// Queue declares a queue's limits, without I/O. The client creates a missing queue with them. Only
// [Client.ApplyQueues] changes an existing queue.
func (c *Client) Queue(name string, limits Limits) error {
	switch rate := limits.Rate; {
	case name == "":
		return invalid("the queue's name is empty; pass a name")
	case strings.HasSuffix(name, ".dlq"):
		return invalid("%q is a dead-letter queue; set its limits in a policy", name)
	case limits.RunningPerTenant < 0:
		return invalid("RunningPerTenant is %d, but must not be negative", limits.RunningPerTenant)
	case rate != Rate{} && (rate.Limit < 1 || rate.Per <= 0):
		return invalid("the rate has the Limit %d and the Per %v, but both must be positive",
			rate.Limit, rate.Per)
	}
	return c.limits.add(name, limits)
}

// ApplyQueues gives each declared queue its limits, and creates those that are missing. It removes
// no limit, and changes no other setting. Call it in a deployment, and not in a worker.
func (c *Client) ApplyQueues(ctx context.Context) error {
	if c.broker == nil {
		return nil
	}
	for _, queue := range c.limits.queues() {
		if err := c.broker.queues.apply(ctx, queue); err != nil {
			return fmt.Errorf("setting the limits of the queue %q: %w", queue, err)
		}
	}
	return nil
}

// declaredLimits has the limits of one client's queues.
type declaredLimits struct {
	mu      sync.Mutex
	byQueue map[string]Limits
}

func newDeclaredLimits() *declaredLimits { return &declaredLimits{byQueue: map[string]Limits{}} }

func (d *declaredLimits) add(queue string, limits Limits) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.byQueue[queue]; ok {
		return invalid("the queue %q already has limits; declare it once", queue)
	}
	d.byQueue[queue] = limits
	return nil
}

func (d *declaredLimits) queues() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Keys(d.byQueue))
}

// settings returns the settings of a queue that has these throttles, of which the others stay.
func (d *declaredLimits) settings(queue string, throttles []any) manage.Settings {
	d.mu.Lock()
	defer d.mu.Unlock()
	limits, settings := d.byQueue[queue], manage.Settings{}
	if rate := limits.Rate; rate.Limit > 0 {
		name, key := queue+".rate", []string{}
		if rate.EachTenant {
			key = []string{"fairness-key"}
		}
		others := slices.DeleteFunc(throttles, func(it any) bool {
			fields, _ := it.(map[string]any)
			return fields["name"] == name
		})
		settings["throttles"] = append(others, map[string]any{
			"name": name, "key": key, "max_deliveries": rate.Limit, "window_ms": rate.Per,
		})
	}
	if limits.RunningPerTenant > 0 {
		settings["max-in-flight-per-key"] = limits.RunningPerTenant
	}
	return settings
}
