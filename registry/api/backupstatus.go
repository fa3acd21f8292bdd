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
	// Unchecked says why it is not known whether a new volume's name has backups. Its units may start.
	Unchecked string `json:"unchecked,omitempty"`
	// Warning says why the last backup may not help after a loss.
	Warning string `json:"warning,omitempty"`
}

// The kinds of [CopyProblem] whose next step is a restore from backups.
const (
	ProblemRestore = "restore" // no machine that answers has the data
	ProblemHeld    = "held"    // see BackupStatus.Held
)
