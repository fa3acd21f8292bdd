package placement

import (
	"github.com/clusterd/clusterd/unit"
)

// RuleExternal keeps a unit off machines that lack a volume of its ExternalVolume=, because a start
// would create that volume empty. It also binds instances, and units with Data=fresh. A global unit
// belongs on every machine, and fails where the volume is missing.
const RuleExternal = "external-volume"

func (u *member) externalVolumes() []string {
	if u.class.options.Global {
		return nil
	}
	return u.class.options.ExternalVolumes()
}

// externalHosts returns the machines that have an external volume, or the directory that it stands for.
func (c *Cluster) externalHosts(name string) *set {
	var on set
	if v := c.heldCopy(name); v != nil {
		on.add(c.machines[v.on].slot)
		return &on
	}
	copies := c.current(name)
	if dir, isState := unit.StateDirectoryOf(name); isState && len(copies) == 0 {
		copies = c.current(dir)
	}
	for _, v := range copies {
		on.add(c.machines[v.on].slot)
	}
	return &on
}

// describeExternal says what the machines lack that are not among a volume's hosts.
func (c *Cluster) describeExternal(name string, on *set) string {
	if on.n > 0 {
		return "has no external volume " + name + ", which is on " + c.namesOf(on)
	}
	return "has no external volume " + name + "; to bring its data: clusterctl volume import " + name +
		" FILE.tar --machine MACHINE; to start empty, remove ExternalVolume= or external: true"
}

// hasExternal says whether m has the external volumes of u.
func (c *Cluster) hasExternal(k *checks, u *member, m *machine) bool {
	if k.withData {
		return true
	}
	for _, name := range u.externalVolumes() {
		if on := c.externalHosts(name); !on.has(m.slot) && !k.add(RuleExternal, c.describeExternal(name, on)) {
			return false
		}
	}
	return true
}

// toExternal limits the search to machines with the unit's external volumes. It returns false if there are none.
func (s *search) toExternal(u *member) bool {
	for _, name := range u.externalVolumes() {
		on := s.c.externalHosts(name)
		if s.within(on); on.n == 0 {
			return false
		}
	}
	return true
}

// external adds the refusals of machines without the unit's external volumes.
func (r *refusals) external() {
	for _, name := range r.u.externalVolumes() {
		on := r.c.externalHosts(name)
		rest := r.ready.clone()
		rest.minus(on)
		r.add(RuleExternal, r.c.describeExternal(name, on), &rest)
	}
}
