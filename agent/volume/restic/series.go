package restic

import (
	"cmp"
	"strings"
)

// copiedPrefix begins the history of a volume that was restored from another cluster's backup.
const copiedPrefix = "copy-"

// Conflicts says why a snapshot with these labels may not follow the latest one. The right to
// continue goes with the data: a volume that has outlived a restore of the registry keeps it.
func (l Labels) Conflicts(latest Snapshot) (otherCluster, otherVolume bool) {
	isCopy := strings.HasPrefix(l.History, copiedPrefix)
	switch {
	case l.History != "" && l.History == latest.History():
		return !l.Owns(latest), false
	case latest.Cluster() == l.Cluster:
		return false, true
	case latest.Cluster() == "": // a snapshot without this tag may be this cluster's, or not
		return isCopy, !isCopy
	}
	return true, !isCopy
}

// Owns says that a snapshot is of this volume, and from no other cluster.
func (l Labels) Owns(s Snapshot) bool {
	ours, _, _ := strings.Cut(l.Cluster, ".")
	theirs, _, _ := strings.Cut(s.Cluster(), ".")
	sameHistory := l.History != "" && l.History == s.History()
	return sameHistory && (theirs == "" || theirs == ours)
}

// IsOvertakenBy says that a later primary of this volume has made a snapshot. A former primary that is
// cut off from the cluster learns of that only from the repository.
func (l Labels) IsOvertakenBy(s Snapshot) bool {
	theirs := s.term()
	isLater := cmp.Or(cmp.Compare(theirs.Epoch, l.Term.Epoch), cmp.Compare(theirs.Count, l.Term.Count)) > 0
	return l.Owns(s) && theirs.Dataset == l.Term.Dataset && isLater
}

// HistoryAfterRestore returns the history of a volume once it is filled from a backup. latest is
// the last backup with its name, if any, and unused is a new history.
func (l Labels) HistoryAfterRestore(latest Snapshot, unused string) string {
	switch {
	case latest.ID == "":
		return unused
	case l.Owns(latest), latest.Cluster() == l.Cluster:
		return latest.History()
	}
	return copiedPrefix + unused
}
