package volume

import (
	"fmt"
	"time"

	"github.com/clusterd/clusterd/engine/controller/volume/replica"
	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// datasetView is the cluster as one dataset's decision sees it.
type datasetView struct {
	*Controller
	volumes []string
	fencing unit.Fencing
	now     time.Time
}

func (v *datasetView) Machine(id string) replica.Machine {
	m := v.Machines.ByID[registry.MachineID(id)]
	if m == nil || m.Known.ID == "" {
		return replica.Machine{Name: registry.MachineID(id).Short(), Removed: true}
	}
	is := replica.Machine{
		Name: m.Name(), Ready: m.Known.State == placement.Ready, Drained: m.Settings.GetDrain(), Leaving: m.Known.Drained,
		Fenced:     m.Known.State == placement.Lost && m.Known.Sure >= v.fencing,
		Unattended: m.Away != nil && !m.Away.Shutdown && m.Away.ConfirmedBy == "",
	}
	is.Lost, is.Confirmed = m.Known.State == placement.Lost, m.Away.GetConfirmedBy() != ""
	is.LeadsPair = v.Cluster.LeadsPair(m.ID)
	is.Crowded = v.Cluster.GathersMembers(v.volumes, m.ID)
	is.GrantedFor = state.GrantEnds(m).Sub(v.now)
	// A confirmation hides whether the machine had stopped only its clusterd, and not its units.
	wasAway := m.Away.GetConfirmedBy() != "" && m.Away.GetIncarnation() != ""
	is.FencesWithin, is.Unfenced = m.Promise.Within, v.fencing == unit.FencingManual || wasAway
	if !m.Living && !m.Missing.IsZero() {
		is.Silent = v.now.Sub(m.Missing)
	}
	return is
}

func (v *datasetView) Refuses(id string) string {
	return v.Cluster.RefusesCopy(v.volumes, registry.MachineID(id))
}

func (v *datasetView) Occupied(primary string) string {
	id := registry.MachineID(primary)
	for _, volume := range v.volumes {
		for _, name := range v.Cluster.VolumeUsers(volume) {
			u := v.Records.Unit(name)
			if u.Modified <= v.RestoredAt && u.Observed.At(id).GetUnclaimed() && !u.Wanted(v.Cluster) {
				return fmt.Sprintf("%s uses volume %s, and the cluster store does not have it as loaded; start it from its file, or if it runs: clusterctl adopt %[1]s; to remove it: clusterctl destroy %[1]s", name, volume)
			}
		}
	}
	return v.whyUnitStays(id)
}

func (v *datasetView) Standby(members []string) string {
	have := make([]registry.MachineID, len(members))
	for i, id := range members {
		have[i] = registry.MachineID(id)
	}
	return string(v.Cluster.StandbyFor(v.volumes, have, v.copies))
}
