package unitcmd

import (
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/unit"
)

// diffResult compares two versions, such as web.service@2 and web.service@3.
type diffResult struct {
	cli.Facts
	From string `json:"from"`
	To   string `json:"to"`
	Diff string `json:"diff"` // empty: they are the same
}

// runResult has the unit that run has written.
type runResult struct {
	cli.Facts
	Unit unit.Name `json:"unit"`
	Text string    `json:"text"`
}

// savedResult is the file of import --save.
type savedResult struct {
	cli.Facts
	File  string   `json:"file"`
	Units []string `json:"units"`
}

// straysResult has the units that adopt could take up.
type straysResult struct {
	cli.Facts
	Units []strayUnit `json:"units"`
}

type strayUnit struct {
	Unit    unit.Name `json:"unit"`
	Machine string    `json:"machine"`
	Why     string    `json:"why"` // "unclaimed" or "another text"
}

func reportStrays(p *cli.Program, found []stray) {
	units := output.Map(found, func(s stray) strayUnit { return strayUnit{s.unit, output.MachineOf(s.state), s.why} })
	p.Answer(straysResult{Units: cli.List(units)})
}
