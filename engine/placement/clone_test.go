package placement

// clone returns an index that knows the same and shares nothing that changes.
func (c *Cluster) clone() *Cluster {
	to := New()
	to.networks = c.networks
	for _, m := range c.machines {
		if m.registered {
			to.SetMachine(m.Machine)
		}
	}
	for u := range c.units.all() {
		if u.known {
			to.SetUnit(c.Unit(u.name))
		}
		for s := range u.spots() {
			to.Put(s.m.ID, u.name, Place{Since: s.since, Leaving: s.leaving})
		}
	}
	for id, m := range c.machines {
		for name, path := range m.taken {
			to.SetRefused(id, name, path.rule, path.detail)
		}
	}
	return to
}
