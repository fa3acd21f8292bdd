package unitreport

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// facts are the fields that this package adds to a report.
type facts struct {
	cli.Facts
	Plan    *Plan    `json:"plan,omitempty"`    // nil: the command failed before it had one
	Outcome *Outcome `json:"outcome,omitempty"` // nil: a dry run, or no change was accepted

	recorded int // how many steps of the plan are among the report's changes
}

// Plan is what a command is about to do.
type Plan struct {
	Set       string `json:"set,omitempty"`
	BackTo    uint64 `json:"backTo,omitempty"` // the release that a rollback of the set restores
	Units     []Step `json:"units"`
	Unchanged int    `json:"unchanged"` // how many of the command's units need no step
	// Surplus are the instances that keep running although they are beyond Instances=.
	Surplus []unit.Name `json:"surplus,omitempty"`
	// Prepares is the work that comes before the units, such as builds and new secrets.
	Prepares []cli.Change `json:"prepares,omitempty"`
	// Data and Routes are known in a dry run, and in the plan of a set.
	Data   []api.DataEffect  `json:"data,omitempty"`
	Routes []api.RouteEffect `json:"routes,omitempty"`
}

// Step is what a plan does to one unit.
type Step struct {
	Unit   unit.Name `json:"unit"`
	Action Action    `json:"action"`
	Effect Effect    `json:"effect,omitempty"`
	Reason string    `json:"reason,omitempty"` // of the effect, for people
	// Diff shows how the text changes. Instances that change in the same way may have it only once.
	Diff string `json:"diff,omitempty"`
}

// Action is what a step does.
type Action string

// The actions.
const (
	Create  Action = "create"
	Change  Action = "change" // its text, bundled files, secrets or images
	Adopt   Action = "adopt"  // it only joins the set
	Load    Action = "load"
	Start   Action = "start"
	Restart Action = "restart"
	Stop    Action = "stop"
	Unload  Action = "unload"
	Destroy Action = "destroy"
)

// Effect is what a step does to a running unit, or why the step would fail.
type Effect string

// The effects.
const (
	Restarts     Effect = "restarts"
	KeepsRunning Effect = "keeps-running"
	Moves        Effect = "moves"
	MayMove      Effect = "may-move"
	Unplaceable  Effect = "unplaceable"
)

// PlanOf returns the plan in a program's report, and adds an empty one if there is none.
func PlanOf(p *cli.Program) *Plan {
	f := cli.ResultOf[facts](p.Report)
	if f.Plan == nil {
		f.Plan = &Plan{Units: []Step{}}
	}
	return f.Plan
}

// AddEffects adds what the cluster has foreseen in a dry run.
func (plan *Plan) AddEffects(foreseen api.DryRun) {
	plan.Data = append(plan.Data, foreseen.Data...)
	plan.Routes = append(plan.Routes, foreseen.Routes...)
}

// AddProspect marks the steps whose units would move, or find no machine.
func (plan *Plan) AddProspect(prospect api.Prospect) {
	steps := make(map[unit.Name]*Step, len(plan.Units))
	for i, s := range plan.Units {
		steps[s.Unit] = &plan.Units[i]
	}
	for _, move := range prospect.Moves {
		if s := steps[move.Unit]; s != nil && s.Effect == KeepsRunning {
			s.Effect = Moves
		}
	}
	for _, pending := range prospect.Pending {
		if s := steps[pending.Unit]; s != nil {
			s.Effect = Unplaceable
			s.Reason = pending.Text
		}
	}
}

// RecordChanges adds the plan's new steps to the changes of the report. It is called when the cluster
// has accepted them, and in a dry run.
func RecordChanges(p *cli.Program) {
	steps := PlanOf(p).Units
	f := cli.ResultOf[facts](p.Report)
	for _, s := range steps[f.recorded:] {
		p.Report.Changed(cli.Change{Kind: "unit", Name: string(s.Unit), Action: string(s.Action)})
	}
	f.recorded = len(steps)
}
