package replica

import (
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Fit is how a member suits the dataset's units, apart from their data.
type Fit struct {
	// Misfit says why they can't run there. Of the primary, it says why one of them can't come.
	Misfit   string
	Cordoned bool
	// Image is one that the machine lacks, and ImageProblem why; empty while its first pull lasts.
	Image, ImageProblem string
	// HasImage says that the machine has Image, but can't protect it from removal, as on a full disk.
	HasImage bool
}

const (
	// A pool's disk may appear late in a boot, and a failover loses writes.
	brokenAfter = 10 * time.Second
	// The unit that is in the way may just be stopping.
	strandedAfter = 5 * time.Second
	// A short job is not worth a whole new copy.
	misfitReplaceAfter = time.Minute
	// A backup of the whole machine may freeze its disk for a while.
	hungReplaceAfter = time.Minute
	// Each release has standbys pull.
	pullNoticeAfter = time.Minute
	// A pull or a round may fail once.
	failureNoticeAfter = 10 * time.Second
	// A large image takes long on any machine.
	pullReplaceAfter = 30 * time.Minute
)

// flaw is what keeps a standby from being ready. The zero value is none.
type flaw struct {
	kind, why                 string
	noticeAfter, replaceAfter time.Duration
	// shared says that the cause may be the primary or an image registry, so that any machine would have it.
	shared bool
}

// flawOf judges a reachable standby by its own report and by the primary's. Whether it is in sync
// is another matter: that decides whether it is promoted.
func flawOf(id string, fit Fit, own, primary *registry.DatasetReplica) flaw {
	switch {
	case own.GetBroken() != "":
		return flaw{kind: "broken", why: "has a broken pool: " + own.Broken, replaceAfter: brokenAfter}
	case own.HasHungDisk():
		return flaw{kind: "hung", why: "has a disk that takes no writes", replaceAfter: hungReplaceAfter}
	case own.GetDamage() != "": // meanwhile it may get a new copy
		return flaw{kind: "damaged", why: "has a damaged copy: " + own.Damage, replaceAfter: ReplaceAfter}
	case fit.Cordoned:
		return flaw{kind: "cordoned", why: "is cordoned", noticeAfter: strandedAfter, replaceAfter: ReplaceAfter}
	case fit.Misfit != "":
		return flaw{kind: "misfit", why: fit.Misfit, noticeAfter: strandedAfter, replaceAfter: misfitReplaceAfter}
	case primary.GetSendProblem() != "": // a whole copy for another machine needs no damaged parent
		why := "gets no snapshots from its primary: " + primary.SendProblem
		return flaw{"rounds", why, failureNoticeAfter, ReplaceAfter, true}
	case primary.GetStandbyProblems()[id] != "":
		return flaw{"rounds", "takes no snapshots: " + primary.StandbyProblems[id], failureNoticeAfter, ReplaceAfter, true}
	case fit.ImageProblem != "" && fit.HasImage:
		why := "has the image " + fit.Image + ", but can't reserve it: " + fit.ImageProblem
		return flaw{"image", why, failureNoticeAfter, ReplaceAfter, true}
	case fit.ImageProblem != "":
		return flaw{"image", "lacks the image " + fit.Image + ": " + fit.ImageProblem, failureNoticeAfter, ReplaceAfter, true}
	case own.GetLacksFree() && primary != nil && !primary.LacksFree: // no other machine may have the room either
		return flaw{"room", "lacks the free space of DataFree=", failureNoticeAfter, ReplaceAfter, true}
	case primary.GetMissingSnapshots()[id] != "":
		return flaw{"snapshots", primary.MissingSnapshots[id], 0, pullReplaceAfter, true}
	case fit.Image != "":
		return flaw{"pulling", "is still pulling the image " + fit.Image, pullNoticeAfter, pullReplaceAfter, true}
	}
	return flaw{}
}

func (k standbys) flaw(id string) flaw {
	m, fit := k.Cluster.Machine(id), k.Fits[id]
	if !m.Ready {
		return flaw{}
	}
	if m.Leaving { // a reboot passes, and a drain replaces it anyway
		fit.Misfit, fit.Cordoned = "", false
	}
	return flawOf(id, fit, k.Reports[id], k.current(k.d.Primary))
}

// noteUnready records the flaws that have lasted. A new leader does not withdraw those of the last.
func (k standbys) noteUnready() {
	known := k.d.Unready
	k.d.Unready = map[string]string{}
	note := func(id string, f flaw) {
		if f.why != "" && (k.hasLasted(Condition{id, f.kind}, f.noticeAfter) || known[id] != "") {
			k.d.Unready[id] = f.why
		}
	}
	for _, id := range k.d.Standbys {
		note(id, k.flaw(id))
	}
	switch primary := k.d.Primary; {
	case k.d.Copies < 2 || !k.machine(primary).Ready:
	case k.Reports[primary].GetDamage() != "":
		note(primary, flawOf(primary, Fit{}, k.Reports[primary], nil))
	case !k.machine(primary).Leaving:
		note(primary, flaw{kind: "stranded", why: k.Fits[primary].Misfit, noticeAfter: strandedAfter})
	}
}

// refuses says why the dataset must not move to a machine; empty: it may. A missing image is no
// reason, since a unit may have a login or a proxy of its own.
func refuses(id string, reports map[string]*registry.DatasetReplica, c Cluster) string {
	return flawOf(id, Fit{Misfit: c.Refuses(id)}, reports[id], nil).why
}
