package unitcmd

import "github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"

// toleratesUndeclared lets an apply go on through a control machine of 0.5, which can't record a set's data.
func (a *application) toleratesUndeclared(err error) bool {
	if !cli.IsUnknownCall(err) {
		return false
	}
	if !a.externalData().IsEmpty() {
		a.p.Warn("the control machine has clusterd 0.5, whose purges delete external volumes and secrets " +
			"that are named after the set; upgrade the machines, and apply again")
	}
	return true
}
