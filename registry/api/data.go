package api

import (
	"context"

	"github.com/clusterd/clusterd/unit"
)

// The kinds of a DataProblem.
const (
	DataLost       = "lost"        // it was given up with a machine that was removed
	DataLeftBehind = "left-behind" // units moved, and their directory did not
	DataDuplicate  = "duplicate"   // several machines have a volume that should exist once
)

// DataProblem is a volume or a directory that needs attention until an operator acknowledges it.
type DataProblem struct {
	Kind   string      `json:"kind"`
	Volume string      `json:"volume"` // a name, or the absolute path of a directory
	Units  []unit.Name `json:"units"`  // that it concerns
	// On are the machines that have it now, the one that used it last first. It is empty when
	// the units have not started since the loss.
	On    []MachineName `json:"on,omitempty"`
	Empty bool          `json:"empty,omitempty"` // it is known to have been empty there at first
	From  *MachineName  `json:"from,omitempty"`  // where the data is or was; nil for a duplicate
	Bytes uint64        `json:"bytes,omitempty"` // that were lost; 0: not known
}

// DataProblems is a list, sorted by volume.
type DataProblems struct {
	Problems []DataProblem `json:"problems"`
}

// DataAcknowledgement names the volumes and directories whose problems need no more attention.
type DataAcknowledgement struct {
	Volumes []string `json:"volumes"`
}

// DataProblems lists the problems with units' data that nobody has acknowledged: those of one
// unit, or all if that is empty.
func (c *Client) DataProblems(ctx context.Context, of unit.Name) (DataProblems, error) {
	return DataProblemsCall.With("unit", string(of)).Do(ctx, c, None{})
}

// AcknowledgeData takes problems off that list, and returns them. It changes no data.
func (c *Client) AcknowledgeData(ctx context.Context, volumes []string) (DataProblems, error) {
	return AcknowledgeDataCall.Do(ctx, c, DataAcknowledgement{Volumes: volumes})
}
