package jobs

import (
	"context"

	"tanda.invalid/tanda/fila"
	"tanda.invalid/tanda/manage"
)

type batch struct {
	id    manage.JobBatchID
	jobs  []fila.Message
	final *fila.Message
}

// through returns the batch as the middleware leaves it, with the tenant that its jobs then have.
func (b batch) through(ctx context.Context, middleware chain) (batch, error) {
	result := batch{id: b.id}
	for _, m := range b.jobs {
		initial := scopeOf(m)
		err := middleware.collect(ctx, m, func(m fila.Message) {
			result.jobs = append(result.jobs, initial.rescope(m))
		})
		if err != nil {
			return batch{}, err
		}
	}
	if b.final != nil {
		initial := scopeOf(*b.final)
		err := middleware.collect(ctx, *b.final, func(m fila.Message) {
			if len(result.jobs) > 0 && (m.FairnessKey == initial.tenant || m.FairnessKey == "") {
				m.FairnessKey = result.jobs[0].FairnessKey // No middleware has named a tenant.
			}
			m = initial.rescope(m)
			result.final = &m
		})
		if err != nil {
			return batch{}, err
		}
	}
	err := result.adoptTenant()
	return result, err
}

func (b *batch) adoptTenant() error {
	all := b.jobs
	if b.final != nil {
		all = append(all, *b.final)
	}
	for _, m := range all {
		if b.id.FairnessKey = all[0].FairnessKey; m.FairnessKey != b.id.FairnessKey {
			return invalid("the jobs of the batch %q have the tenants %q and %q after the "+
				"middleware; send a batch for each tenant", b.id.Name, b.id.FairnessKey, m.FairnessKey)
		}
	}
	return nil
}
