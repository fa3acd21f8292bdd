package machinecmd

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/whatif"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/enroll"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

type machinesResult struct {
	cli.Facts
	Machines []api.Machine `json:"machines"`
}

// settingsDetails is a change of metadata.
type settingsDetails struct {
	cli.Facts
	api.SettingsChange
}

// lossResult has the data that is given up with removed machines.
type lossResult struct {
	cli.Facts
	Lost []api.DataProblem `json:"lost"`
}

type additionResult struct {
	cli.Facts
	Machines []enroll.Summary `json:"machines"`
}

// rebootPlan has the reboots in their order.
type rebootPlan struct {
	cli.Facts
	Sequence []plannedReboot `json:"reboots"`
}

type plannedReboot struct {
	Machine string `json:"machine"`
	whatif.Placement
}

type rebootResult struct {
	cli.Facts
	Rebooted []string `json:"rebooted"`
	Failed   string   `json:"failed,omitempty"` // the machine that has not come back
}

// cancelPlan names the machines whose reboots would be canceled.
type cancelPlan struct {
	cli.Facts
	Canceled []string `json:"canceled"`
}

// drainResult has the units that a drain has not moved, or that have failed afterwards.
type drainResult struct {
	cli.Facts
	Remaining []remainingUnit `json:"remaining"`
	Staying   []string        `json:"staying"`  // global units, and those that the cluster doesn't manage
	Failures  []string        `json:"failures"` // a sentence for each unit that has failed on its new machine
}

type remainingUnit struct {
	Unit    unit.Name `json:"unit"`
	Blocked string    `json:"blocked,omitempty"` // why it can't leave; empty: it is on its way
}

// reportMachines adds a change for each machine.
func reportMachines(p *cli.Program, action string, machines ...api.Machine) {
	for _, m := range machines {
		p.Report.Changed(cli.Change{Kind: "machine", Name: output.MachineName(m), Action: action})
	}
}

// report adds the state in which the command leaves a drain.
func (d *drain) report() {
	result := drainResult{Remaining: []remainingUnit{}, Staying: cli.List(d.stay), Failures: cli.List(d.failed)}
	for _, name := range d.ordered() {
		result.Remaining = append(result.Remaining, remainingUnit{Unit: name, Blocked: d.open[name].Blocked})
	}
	d.p.Report.Set(result)
}

// reportAdditions adds a change for each machine that a plan has steps for.
func reportAdditions(p *cli.Program, plan *enroll.Plan) {
	for _, m := range plan.Summaries() {
		if len(m.Steps) > 0 {
			p.Report.Changed(cli.Change{Kind: "machine", Name: m.Hostname, Action: "add"})
		}
	}
}
