package releases

import (
	"slices"

	"github.com/clusterd/clusterd/registry/api"
)

// previousSet tells clusterctl 0.5 that the cluster has these features.
func previousSet() api.PreviousSet {
	return api.PreviousSet{
		ReadsCompose: true, ReadsEndpointMode: true, ReadsSticky: true, TakesTurns: true, ReadsExternalVolume: true,
	}
}

// confirmKeep answers clusterctl 0.5, which otherwise refuses to bring up only some services of a project.
func confirmKeep(answer *api.DryRun, in api.ReleaseRequest) {
	answer.Keeps = slices.ContainsFunc(in.Units, func(u api.ReleaseUnit) bool { return u.Keep })
}
