package replica

import (
	"cmp"
	"slices"

	"github.com/clusterd/clusterd/registry"
)

// reboots says whether a dataset can spare a machine. It changes nothing.
type reboots struct{ *decider }

func (k *decider) reboots() reboots { return reboots{k} }

// BeforeReboot says why a machine must not go down yet; empty: the dataset can spare it, or waiting
// would not help. The text follows the volume's name.
func BeforeReboot(s State, id string) string {
	k := decider{State: s, d: s.Dataset}
	switch {
	case !k.reboots().concernsReboot(id), k.Reports[id].GetBroken() != "": // a pool's repair needs the reboot
		return ""
	case k.reboots().unsettled() != "":
		return k.reboots().unsettled()
	case id != k.d.Primary:
		return k.reboots().awaitsRelief(id)
	}
	why, moves := "", k.Wanted && len(k.d.Anchors()) == 0
	for _, standby := range k.d.Standbys {
		if refuses(standby, k.Reports, k.Cluster) != "" {
			continue
		}
		if why = k.reboots().lag(standby); why == "" && moves && !k.machine(standby).Crowded {
			return "is moving to its standby"
		} else if why == "" {
			break
		}
	}
	return why
}

// awaitsRelief holds the last standby of confirm=always back while another machine can take its place.
func (k reboots) awaitsRelief(id string) string {
	others := slices.DeleteFunc(without(k.d.Standbys, id), k.isGone)
	isNeeded := k.d.ConfirmsAlways && k.inSync(id) && !slices.ContainsFunc(others, k.inSync)
	if !isNeeded || len(others) == 0 && k.standbys().nextStandby() == "" {
		return ""
	}
	return "is getting another standby, so that its writes don't pause"
}

// AfterReboot says what the dataset still lacks of a machine that is back; empty: nothing.
func AfterReboot(s State, id string) string {
	k := decider{State: s, d: s.Dataset}
	switch {
	case !k.reboots().concernsReboot(id):
		return ""
	case id == k.d.Primary:
		return k.reboots().unsettled()
	}
	return cmp.Or(k.reboots().unsettled(), k.reboots().lag(id))
}

// concernsReboot says that the machine has one of several copies, and that the primary can report on them.
func (k reboots) concernsReboot(id string) bool {
	primary := k.machine(k.d.Primary)
	replicated := k.d.Started && !k.d.Removed && len(k.d.Standbys) > 0
	reports := primary.Ready && !primary.Unattended
	return replicated && reports && slices.Contains(k.d.Members(), id)
}

// unsettled says how far a change of the primary is; empty: it is complete.
func (k reboots) unsettled() string {
	switch {
	case k.d.InElection():
		return "has no primary"
	case k.d.Phase == registry.DatasetPhase_DATASET_HANDING_OVER:
		return "is moving to its standby"
	case k.current(k.d.Primary).GetLive() == nil:
		return "is not writable on " + k.machine(k.d.Primary).Name + " yet"
	}
	return ""
}

// lag says why a standby's copy is not current; empty: it is.
func (k reboots) lag(id string) string {
	report, name := k.current(k.d.Primary), k.machine(id).Name
	problem := report.GetStandbyProblems()[id]
	mayBePromoted := !k.d.ConfirmsAlways || k.Reports[id].WasSeenInThisBoot()
	if problem == "" && k.inSync(id) && mayBePromoted {
		return ""
	}
	if problem = cmp.Or(problem, report.GetProblem()); problem != "" {
		return "is not replicated to " + name + ": " + problem
	}
	return "has no current copy on " + name + " yet"
}
