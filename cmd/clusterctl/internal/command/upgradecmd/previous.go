package upgradecmd

import "github.com/clusterd/clusterd/registry/status/attention"

// isUnknownToPrevious reports whether 0.5 overlooks a problem. Such a problem appears during an upgrade
// although it is older, and must not leave the cluster half upgraded.
func isUnknownToPrevious(p attention.Problem) bool {
	switch p.Code {
	case attention.CodeUnitDead, attention.CodeOutputBlocked, attention.CodeMachineService:
		return true
	}
	return false
}
