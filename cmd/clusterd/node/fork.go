package node

import (
	"context"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// leftBehind says that this machine was the only control machine by its data, and that the
// cluster has gone on without it since: its disk was set back. A member that has peers hears
// that from them. This one would ask nobody, and lead a second cluster.
func (d *daemon) leftBehind(ctx context.Context) bool {
	d.mu.Lock()
	sole := d.id.Sole
	d.mu.Unlock()
	if sole == 0 {
		return false
	}
	for _, other := range since(d.gossip.Controls(), d.epoch()) {
		asking, cancel := context.WithTimeout(ctx, recordMax)
		found, err := d.id.ask(asking, []string{other.Gate}, d.credentials, registry.Prefix(registry.MembersPrefix))
		if cancel(); err == nil && wentOnWithout(found.Records, d.id.Machine, sole) {
			return true
		}
	}
	return false
}

// wentOnWithout says whether a registry with these members comes after one whose only member
// was that of machine m, added at the revision sole. It is true for only one of two such
// registries.
func wentOnWithout(members []registry.Record, m registry.MachineID, sole registry.Revision) bool {
	same := func(r registry.Record) bool { return r.Key == registry.MemberKey(m) && r.Created == sole }
	later := func(r registry.Record) bool { return r.Created > sole }
	return !slices.ContainsFunc(members, same) && slices.ContainsFunc(members, later)
}
