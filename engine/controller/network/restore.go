package network

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/controller/network/subnet"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
)

// findAwaited looks for the machines that have not reported since the restore, and are neither
// removed nor confirmed dead. A machine that reports writes its Machine record again, so one that
// falls silent later is not awaited, whoever leads by then.
func (ns *Controller) findAwaited() {
	awaited := slices.DeleteFunc(slices.Clone(ns.restore.UnheardMachines()), func(id registry.MachineID) bool {
		m := ns.Machines.ByID[id]
		return m == nil || m.Modified > ns.RestoredAt || ns.tunnels.get(id).epoch == ns.epoch
	})
	if slices.Equal(awaited, ns.awaited) {
		return
	}
	ns.awaited = awaited
	for _, id := range awaited {
		ns.late[id] = true
	}
	ns.resume()
}

// awaitedNamesMax is how many machines a network's record names.
const awaitedNamesMax = 20

// awaitedText is [subnet.Cluster.Awaited].
func (ns *Controller) awaitedText() string {
	if len(ns.awaited) == 0 {
		return ""
	}
	var names []string
	for _, id := range ns.awaited[:min(len(ns.awaited), awaitedNamesMax)] {
		names = append(names, ns.hostname(id))
	}
	slices.Sort(names)
	who := strings.Join(names, ", ")
	if more := len(ns.awaited) - len(names); more > 0 {
		who += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("%s may hold addresses that the restored cluster store doesn't know; reconnect each machine, or once it is off, confirm it: clusterctl machine confirm-dead %s",
		who, strings.Join(names, " "))
}

// heldBlocks is [subnet.Cluster.Held]: the blocks that machines hold of stale networks, and those
// that they hold of other networks though no record has them.
func (ns *Controller) heldBlocks() *subnet.Space {
	held := &subnet.Space{}
	if !ns.restored() {
		return held
	}
	maps.Copy(ns.unrecorded, ns.dirty)
	maps.Copy(ns.unrecorded, ns.stale)
	for n := range ns.unrecorded {
		blocks := map[netip.Prefix]bool{}
		for _, claim := range ns.tunnels.claims(n, ns.epoch) {
			for _, b := range claim.Blocks {
				blocks[b] = true
			}
		}
		maps.DeleteFunc(blocks, func(b netip.Prefix, _ bool) bool {
			owner, _ := ns.given.Overlap(b, "")
			return owner != "" && !ns.stale[n]
		})
		held.Set(string(n), slices.Collect(maps.Keys(blocks))...)
		state.SetMember(ns.unrecorded, n, len(blocks) > 0 && !ns.stale[n])
	}
	return held
}
