package registry

import "time"

const (
	// StallReportAfter is how long a machine has made no progress when it reports a [Stall].
	StallReportAfter = 5 * time.Second
	// StallMax is how long a live primary may make no progress before a standby takes over.
	StallMax = 30 * time.Second
)

// HasHungDisk says that the machine's pool takes no write.
func (r *DatasetReplica) HasHungDisk() bool { return r.GetStall().GetCause() == StallCause_STALL_DISK }

// DismissalOf returns the dismissal that is in force for a machine, or nil. A primary's dismissal
// counts only in its own election: a stored one may be of an earlier term.
func (d *Dataset) DismissalOf(machine string) *Dismissal {
	found := d.GetDismissals()[machine]
	isOutdated := machine == d.GetPrimary() && found.GetTerm().Compare(d.GetTerm()) != 0
	if isOutdated || d.GetPhase() == DatasetPhase_DATASET_RECOVERING {
		return nil
	}
	return found
}

// KilledOn returns the units that a dismissed former primary has killed. They run no instruction
// any more, although their processes may stay for as long as its disk hangs.
func (d *Dataset) KilledOn(machine string) []string {
	if machine == d.GetPrimary() {
		return nil
	}
	return d.DismissalOf(machine).GetUnits()
}

// Describe returns a clause that names the cause and the machine.
func (s *Stall) Describe(machine string) string {
	switch s.GetCause() {
	case StallCause_STALL_DISK:
		return "the disk of " + machine + " takes no writes"
	case StallCause_STALL_ROUNDS:
		return machine + " can't send its snapshots (" + s.Error + ")"
	case StallCause_STALL_SERVICE:
		return "clusterd-copies.service on " + machine + " stays down"
	}
	return machine + " makes no progress"
}
