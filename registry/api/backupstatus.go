package api

import (
	"time"

	"github.com/clusterd/clusterd/unit"
)

// BackupStatus is what the cluster knows of a volume's backups without asking the repository.
type BackupStatus struct {
	Volume string      `json:"volume"`
	Units  []unit.Name `json:"units"`
	Last   time.Time   `json:"last,omitzero"` // zero: none is known
	// Held says that the volume is new, and that its units wait for a restore or another choice.
	Held bool `json:"held,omitempty"`
	// Unchecked says why it is not known whether a new volume's name has backups. It is then Held.
	Unchecked string `json:"unchecked,omitempty"`
	// Warning says why the last backup may not help after a loss.
	Warning string `json:"warning,omitempty"`
}

// The kinds of [CopyProblem] whose next step is a restore from backups.
const (
	ProblemRestore = "restore" // no machine that answers has the data
	ProblemHeld    = "held"    // see BackupStatus.Held
)

// ProblemNoPrimary is the kind of [CopyProblem] of a volume that no machine may write to.
const ProblemNoPrimary = "holder"

// BackupCoverage says what the cluster backs up, and what it does not.
type BackupCoverage struct {
	// Volumes have backups, and get more. Oldest is the time of the oldest of their newest backups.
	Volumes int       `json:"volumes"`
	Oldest  time.Time `json:"oldest,omitzero"`
	// Store is the time of the newest scheduled backup of the cluster store; zero: it has none.
	Store time.Time `json:"store,omitzero"`
	// Without are the volumes and directories that have no backup, or get no more. Caches are left out.
	Without []string `json:"without,omitempty"`

	// LacksStore says that volumes have Backup=, and the cluster store has no schedule.
	LacksStore bool `json:"lacksStore,omitempty"`
	// Undecided has, by set, the volumes without Backup= or Data=fresh of a set that backs up others.
	Undecided map[string][]string `json:"undecided,omitempty"`
}
