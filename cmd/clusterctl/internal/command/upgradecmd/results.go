package upgradecmd

import (
	"cmp"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
)

type planResult struct {
	cli.Facts
	Upgrades []versions `json:"upgrades"`
	Current  []string   `json:"current"` // the machines that have the version already
}

type versions struct {
	Machine string `json:"machine"`
	From    string `json:"from"`
	To      string `json:"to"`
}

func (u *upgrade) reportPlan(p plan) {
	result := planResult{Upgrades: []versions{}, Current: cli.List(output.Map(p.current, machine.name))}
	for _, s := range p.steps {
		result.Upgrades = append(result.Upgrades, versions{s.name(), cmp.Or(s.version(), s.Software), s.to.Version})
		if u.dryRun {
			u.reportUpgrade(s)
		}
	}
	u.Report.Set(result)
}

func (u *upgrade) reportUpgrade(s step) {
	u.Report.Changed(cli.Change{Kind: "machine", Name: s.name(), Action: "upgrade"})
}
