package workflow

import (
	"bytes"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/unit"
)

// convertForPrevious turns a compose project's ExternalVolume= into a comment for a control machine of
// 0.5, which would refuse the key.
func (a *attempt) convertForPrevious() {
	project := a.env.Compose.Project
	if project == nil || a.set == nil || a.set.ReadsExternalVolume {
		return
	}
	const key = unit.ExternalVolumeKey + "="
	for i, u := range project.Units {
		project.Units[i].Text = bytes.ReplaceAll(u.Text, []byte("\n"+key), []byte("\n#"+key))
	}
}

// toleratesUndeclared lets an apply go on through a control machine of 0.5, which can't record an
// application's data.
func (a *attempt) toleratesUndeclared(err error) bool {
	if !cli.IsUnknownCall(err) {
		return false
	}
	if !a.externalData().IsEmpty() {
		a.p.Warn("the control machine has clusterd 0.5, whose purges delete external volumes and secrets " +
			"that are named after the application; upgrade the machines, and apply again")
	}
	return true
}
