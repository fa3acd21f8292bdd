package placement

// RuleOutdated keeps new units, and new versions of units, off a machine until it is upgraded.
// See [Machine].Outdated.
const RuleOutdated = "outdated"

// refusesAsOutdated says whether u must not come to m, or stay there, until m is upgraded. The version
// that m has may stay, so that a cluster's upgrade stops no service.
func (m *machine) refusesAsOutdated(u *member) bool {
	return m.Outdated != "" && (u.on(m) == nil || u.renewed)
}

// keepsVersion says that u, which m has or runs, brings no new version to an outdated machine.
func (m *machine) keepsVersion(k *checks, u *member) bool {
	return m.Outdated == "" || !u.renewed || k.add(RuleOutdated, m.Outdated)
}

// outdated names the machines that must be upgraded first.
func (r *refusals) outdated() {
	for slot := range r.c.outdated.all() {
		m := r.c.bySlot[slot]
		r.one(RuleOutdated, m.Outdated, m)
	}
}
