package volumecmd

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// partDetails is what an operation does to a volume.
type partDetails struct {
	cli.Facts
	From     string              `json:"from,omitempty"`     // the host name of the machine that a moved volume leaves
	Snapshot string              `json:"snapshot,omitempty"` // from which it is restored
	Backup   *volumecalls.Backup `json:"backup,omitempty"`
	Kept     string              `json:"kept,omitempty"` // the snapshot of the state before
	Bytes    int64               `json:"bytes,omitempty"`
}

// operationResult names the operation that the command has begun or canceled.
type operationResult struct {
	cli.Facts
	Operation string `json:"operation"` // its ID in volume operations
}

type restorePlanResult struct {
	cli.Facts
	Applications []volumecalls.Application `json:"applications"`
}

type backupDetails struct {
	cli.Facts
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
}

type checkResult struct {
	cli.Facts
	Check api.BackupChecked `json:"check"`
}

type scrubResult struct {
	cli.Facts
	Copies []api.CopyScrub `json:"copies"`
}

type snapshotResult struct {
	cli.Facts
	Snapshot api.VolumeSnapshot `json:"snapshot"`
}

type exportResult struct {
	cli.Facts
	Volume string `json:"volume"`
	File   string `json:"file"`
	Bytes  uint64 `json:"bytes"`
}

type problemsResult struct {
	cli.Facts
	Problems []attention.Problem `json:"problems"`
}

// reportPart adds a change for each volume of an operation's part. to is the target of a move.
func reportPart(p *cli.Program, action string, part volumecalls.Part, to string) {
	for _, volume := range part.Volumes {
		details := partDetails{Snapshot: part.Source, Kept: part.Kept, Bytes: part.Bytes}
		if to != "" {
			details.From = part.Machine
		}
		if i := slices.IndexFunc(part.Backups, func(b volumecalls.Backup) bool { return b.Volume == volume }); i >= 0 {
			details.Snapshot = ""
			details.Backup = &part.Backups[i]
		}
		machine := cmp.Or(to, part.Machine)
		p.Report.Changed(cli.Change{Kind: "volume", Name: volume, Action: action, Machine: machine, Details: details})
	}
}

// reportStops adds the units that an operation stops, and starts again.
func reportStops(p *cli.Program, units []unit.Name) {
	for _, name := range units {
		p.Report.Changed(cli.Change{Kind: "unit", Name: string(name), Action: "restart"})
	}
}

// reportRestores adds the changes of a plan for whole applications.
func reportRestores(p *cli.Program, applications []volumecalls.Application) {
	for _, a := range applications {
		volumes := output.Map(a.Backups, func(b volumecalls.Backup) string { return b.Volume })
		reportPart(p, "restore", volumecalls.Part{Volumes: volumes, Backups: a.Backups}, "")
		reportStops(p, a.Stops)
	}
}
