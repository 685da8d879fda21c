package jobs

import (
	"maps"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

const uniqueSettings = `the settings ordering-key: ["header:` + uniqueHeader + `"], ` +
	"missing-ordering-key: unordered and debounce: 0, which take effect only once the queue and " +
	"its dead-letter queue are empty, so consider giving the job a new queue"

// optionHeader is the header of an option that has an effect only with a setting of the queue.
type optionHeader struct {
	option, setting     string
	byDefault, forQueue string
}

func optionHeaders(s manage.JobSettings) [5]optionHeader {
	return [...]optionHeader{
		{"Priority", "a priority-header", fila.PriorityHeader, s.PriorityHeader},
		{"TTL", "a ttl-header", fila.TTLHeader, s.TTLHeader},
		{"Cost", "a cost-header", costHeader, s.CostHeader},
		{"a batch", "a batch-header", batchHeader, s.BatchHeader},
		{"Unique", uniqueSettings, uniqueHeader, s.UniqueHeader},
	}
}

// headersFor returns the headers of m, with the names that its queue reads. It fails if the queue
// would delete the job after a failure, or ignore one of its options.
func headersFor(m fila.Message, s manage.JobSettings) (map[string]string, error) {
	if s.LosesFailedJobs {
		return nil, invalid("the queue %q has no dead-letter target, so it would delete a failed job; "+
			"run `tanda queue update %[1]s --dead-letter-queue true`, or set expect-drops", m.Queue)
	}
	if name := m.Headers[onDeadLetterHeader]; name != "" && !s.HasReports {
		return nil, invalid("the broker would not send the job %q of OnDeadLetter; %s",
			name, upgradeBroker)
	}
	const ignored = "the queue %q would ignore %s; it needs %s"
	if m.IdempotencyKey != "" && !s.HasIdempotencyKeys {
		const setting = "idempotency-key as its dedup-key"
		return nil, invalid(ignored, m.Queue, "an idempotency key", setting)
	}
	headers := m.Headers
	for _, h := range optionHeaders(s) {
		switch value, ok := m.Headers[h.byDefault]; {
		case !ok || h.forQueue == h.byDefault:
		case h.forQueue == "":
			return nil, invalid(ignored, m.Queue, h.option, h.setting)
		default:
			headers = maps.Clone(headers) // A repeated send starts from the default names again.
			delete(headers, h.byDefault)
			headers[h.forQueue] = value
		}
	}
	return headers, nil
}
