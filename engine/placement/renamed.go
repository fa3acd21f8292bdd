package placement

import (
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/appliedas"
)

// RuleAppliedAs keeps a renamed set off a machine that would give it the names of other sets.
const RuleAppliedAs = "applied-as"

const lacksSetNames = "can't keep the names of a set apart, as apply --as requires: its clusterd is too old"

var appliedAsKey = appliedas.Key()

// isRenamed says whether a unit was applied with --as.
func isRenamed(o *unit.Options) bool {
	_, renamed := unit.OptionValue(o, appliedAsKey)
	return renamed
}

// setNames names the machines that don't know renamed sets.
func (r *refusals) setNames() {
	if !r.u.class.renamed {
		return
	}
	var old set
	for slot := range r.ready.all() {
		if !r.c.bySlot[slot].SetNames {
			old.add(slot)
		}
	}
	r.add(RuleAppliedAs, lacksSetNames, &old)
}
