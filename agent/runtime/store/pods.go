package store

import "slices"

// RunsInPodOf says whether a container runs in the pod that a unit holds.
func (d *Dir) RunsInPodOf(unit string) bool {
	all, _ := d.List() // the caller asks again
	i := slices.IndexFunc(all, func(c *Container) bool { return c.Hold && c.Unit == unit && c.Running() })
	return i >= 0 && slices.ContainsFunc(all, func(c *Container) bool { return c.Pod == all[i].Name && c.Running() })
}
