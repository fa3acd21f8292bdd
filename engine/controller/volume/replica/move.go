package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// moves hands a dataset over from a working primary to a standby, without loss.
type moves struct{ *decider }

func (k *decider) moves() moves { return moves{k} }

// move chooses a successor if an operator or a drain asks for one. The units run on until that
// has caught up, and has their images.
func (k moves) move() {
	back := k.wayBack()
	if k.d.MoveTo == k.d.Primary {
		k.d.MoveTo = ""
	}
	k.declineIfAnchored()
	k.declineIfStalled()
	if k.d.MoveTo != "" {
		if why := refuses(k.d.MoveTo, k.Reports, k.Cluster); why != "" {
			k.decline(k.machine(k.d.MoveTo).Name + " " + why)
		}
	}
	k.d.Successor = k.d.MoveTo
	mayChoose := k.d.Successor == "" && !k.pausesMoves()
	if mayChoose && (k.Wanted || k.machine(k.d.Primary).Drained) {
		k.d.Successor = cmp.Or(Heir(k.d, k.Reports, k.Cluster), back)
	}
	switch to := k.d.Successor; {
	case to == "" || !k.d.Started:
	case !slices.Contains(k.d.Standbys, to):
		k.enlist(to)
	case k.Kept && k.d.MoveTo == "":
	case k.Cluster.Occupied(k.d.Primary) != "": // the other units would stop for a hand-over that never ends
		k.decline(k.Cluster.Occupied(k.d.Primary))
	case k.awaitsImages(to):
	case k.machine(k.d.Primary).Ready && k.current(k.d.Primary).GetCaughtUp() == to:
		k.d.Phase = registry.DatasetPhase_DATASET_HANDING_OVER
	}
}

// pullWaitMax bounds how long a pull that hangs delays a move, and so a drain.
const pullWaitMax = 5 * time.Minute

// awaitsImages says that the successor still pulls an image, for which the stopped units would wait.
func (k moves) awaitsImages(successor string) bool {
	fit := k.Fits[successor]
	return fit.Image != "" && fit.ImageProblem == "" && !k.hasLasted(Condition{successor, "awaited pull"}, pullWaitMax)
}

// CanMove says that a move to a machine would be neither declined nor held up, as far as is known now.
func CanMove(d *registry.Dataset, to string, reports map[string]*registry.DatasetReplica, c Cluster) bool {
	primary := reports[d.Primary]
	if primary.GetBroken() != "" || primary.GetStandbyProblems()[to] != "" {
		return false
	}
	// A failed hand-over begins a term, in which the primary has forgotten the problem.
	inSync := primary.GetTerm().Compare(d.Term) == 0 && slices.Contains(primary.GetInSync(), to)
	if slices.Contains(d.Standbys, to) && !inSync {
		return false
	}
	return len(d.Anchors()) == 0 && c.Occupied(d.Primary) == "" && refuses(to, reports, c) == ""
}

// Heir is the standby that takes over because units are to leave the primary, or that is unready;
// empty otherwise, or if none can. A standby that fails to take snapshots would hold up a drain.
func Heir(d *registry.Dataset, reports map[string]*registry.DatasetReplica, c Cluster) (best string) {
	if len(d.Anchors()) > 0 {
		return ""
	}
	if primary := c.Machine(d.Primary); !primary.Ready || !primary.Leaving && d.Unready[d.Primary] == "" {
		return ""
	}
	report := reports[d.Primary]
	if report.GetProblem() != "" && len(report.GetInSync()) == 0 {
		return ""
	}
	rank := func(id string) (n int) {
		if slices.Contains(report.GetInSync(), id) {
			n++
		}
		if d.Unready[id] == "" {
			n += 2
		}
		return n
	}
	for _, id := range d.Standbys {
		if c.Machine(id).Crowded && d.Unready[d.Primary] == "" {
			continue // the members of a store would stay together after the drain
		}
		better := best == "" || rank(id) > rank(best)
		if better && report.GetStandbyProblems()[id] == "" && refuses(id, reports, c) == "" {
			best = id
		}
	}
	return best
}

// handOver ends a move: the successor has the primary's last snapshot, or can't get it.
func (k moves) handOver() {
	from, to := k.machine(k.d.Primary), k.machine(k.d.Successor)
	report := k.current(k.d.Primary)
	problem, damage := report.GetStandbyProblems()[k.d.Successor], k.Reports[k.d.Successor].GetDamage()
	if damage != "" {
		problem = "its copy is damaged: " + damage
	}
	switch {
	case to.Ready && report.GetHandedOver() != "" && damage == "":
		k.Event = fmt.Sprintf("moved from %s to %s; no write was lost", from.Name, to.Name)
		k.noteWayBack()
		k.d.MoveTo, k.d.Stayed = "", false
		k.promote(k.d.Successor, report.HandedOver)
	case k.d.MoveTo == k.d.Primary:
		k.stay()
	case !to.Ready || problem != "":
		if problem == "" {
			problem = "it does not answer"
		}
		k.Event = fmt.Sprintf("stays on %s: the move to %s failed: %s", from.Name, to.Name, problem)
		k.decline(to.Name + ": " + problem)
		k.stay()
	default:
		k.undoIfStalled()
	}
}

// stay ends a hand-over without a move. The units have left the primary, and must be let back in.
func (k moves) stay() {
	k.begin(registry.DatasetPhase_DATASET_SERVING)
	k.d.Stayed = true
	k.d.ReturnTo = "" // each attempt stops the units
}
