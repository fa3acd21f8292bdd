package replicator

import "github.com/clusterd/clusterd/registry"

// reportBroken says so if nothing here can write to the dataset. The lock is held.
func (d *dataset) reportBroken(r *registry.DatasetReplica) {
	if err := d.checkPool(); err != nil {
		r.Broken, r.BrokenTerm, r.Problem = err.Error(), d.order.GetTerm(), err.Error()
	}
}

func (d *dataset) checkPool() error {
	if d.order.Dataset == nil {
		return nil
	}
	// Units may still write to a pool that an earlier process has mounted, as after a change of Pool=.
	if !d.loaded && (!exists(d.dir) || d.checkUnused(d.order) == nil) {
		return d.failed
	}
	if p, err := d.replicator.openPool(); err == nil {
		return p.CheckWritable()
	}
	return nil
}
