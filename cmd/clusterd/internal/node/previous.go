package node

import (
	"net/http"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/evidence"
)

// withPreviousRelease accepts that a control machine with 0.5 does not know the call for evidence. No new version
// of a unit is accepted meanwhile.
func withPreviousRelease(r evidence.Report, err error) (evidence.Report, error) {
	if err != nil && api.ProblemOf(err).Status == http.StatusNotFound {
		return evidence.Report{IsUnneeded: true}, nil
	}
	return r, err
}
