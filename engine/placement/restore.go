package placement

import "slices"

// OfferRestore names the command that brings a volume back from its backup, until the next
// [Cluster.HoldVolume]. It changes only explanations.
func (c *Cluster) OfferRestore(volume, command string) { c.volumes.restores[volume] = command }

// restoreCommand is empty unless a volume has a backup, and its primary and standbys are lost.
func (c *Cluster) restoreCommand(name string) string {
	mayServe := func(v *volume) bool { return c.exists(v) && c.machines[v.on].State != Lost }
	if slices.ContainsFunc(c.volumes.held[name], mayServe) {
		return ""
	}
	return c.volumes.restores[name]
}

// withRestore adds the backup to the advice to bring back the machine that has a unit's data.
func (c *Cluster) withRestore(u *member, ch *Change) *Change {
	if ch == nil || ch.Kind != BringBack {
		return ch
	}
	for _, copies := range c.site(u).copies {
		if command := c.restoreCommand(copies[0].Name); command != "" {
			ch.Value = ch.String() + ", or restore the backup: " + command
			break
		}
	}
	return ch
}
