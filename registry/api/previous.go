package api

import (
	"context"
	"net/http"
)

// PreviousSet has the fields of a [Set] that only clusterctl 0.5 reads. Without them it converts
// compose files for servers that lack these features, which changes the texts of units.
type PreviousSet struct {
	ReadsCompose      bool `json:"readsCompose,omitempty"`
	ReadsEndpointMode bool `json:"readsEndpointMode,omitempty"`
	ReadsSticky       bool `json:"readsSticky,omitempty"`
	TakesTurns        bool `json:"takesTurns,omitempty"`
	// ReadsExternalVolume is the reverse: it tells this clusterctl that the server is not of 0.5.
	ReadsExternalVolume bool `json:"readsExternalVolume,omitempty"`
}

// pathOfPrevious is a path that 0.5 has, and no release before it.
const pathOfPrevious = "/keys/rotation"

// predatesPrevious tells a server of 0.5 from an earlier one; neither sends [HeaderRelease]. It asks for
// a method that no path has, so nothing is done, and a caller without rights gets the answer, too.
func (e endpoint) predatesPrevious(ctx context.Context) (bool, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodOptions, e.base+PathPrefix+pathOfPrevious, nil)
	if err != nil {
		return false, err
	}
	res, err := e.http.Do(req)
	if err != nil {
		return false, err
	}
	defer res.Body.Close()
	return IDOf(readProblem(e.name, res)) == OlderClusterd, nil
}

// yesOfPrevious, in [HeaderUnprotect], is the consent of 0.5 to all losses. It covers no volume of that name.
const yesOfPrevious = "yes"

// PreviousStrict tells clusterctl 0.5 to refuse what this release refuses. It would otherwise only warn of
// losses, and agree.
type PreviousStrict struct {
	Strict bool `json:"strict"`
}

// PreviousStrictCall comes before most deployments of clusterctl 0.5, which would fail without it.
var PreviousStrictCall = Call[None, PreviousStrict]{Method: "GET", Path: "/strict", Allow: ForViewers | ForDeployers,
	Summary: "For clusterctl 0.5"}
