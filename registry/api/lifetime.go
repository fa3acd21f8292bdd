package api

import (
	"time"

	"github.com/clusterd/clusterd/registry/api/apitypes"
)

// SetLifetime says when the cluster purges a set.
type SetLifetime struct {
	Length time.Duration `json:"lengthNanoseconds"`
	Ends   time.Time     `json:"ends,omitzero"` // at the earliest; zero while it is suspended
	Who    string        `json:"who,omitempty"`
	// Suspended says that the cluster was restored since. Only a new length makes it count again.
	Suspended bool   `json:"suspended,omitempty"`
	Obstacle  string `json:"obstacle,omitempty"` // why the set is still there after its end
}

// SetPurge is the removal of a set with its data, while it is under way.
type SetPurge struct {
	Who      string    `json:"who,omitempty"`
	Begun    time.Time `json:"begun"`
	Obstacle string    `json:"obstacle,omitempty"` // why it has not ended yet
	// AbsentMachine is set if all that is left waits for machines to return. It is one of them.
	AbsentMachine apitypes.MachineID `json:"absentMachine,omitempty"`
	// BackupFailed says that the Obstacle is a failed last backup. Only the set's units have been removed.
	BackupFailed bool `json:"backupFailed,omitempty"`
}
