package ingressstatus

import (
	"fmt"
	"maps"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// RunningVersion is what a copy of a unit runs: a file with its images and secrets.
type RunningVersion struct {
	ID       string // equal for the copies of one version; strangers may see it
	Outgoing bool   // the unit is to have another version, after an update or a rollback
}

// runningVersion describes a copy of u. file is the newest of u's files that the copy runs.
func runningVersion(u *registry.Unit, a *registry.Assignment, o *registry.Observed, file string) RunningVersion {
	images := o.GetImages()
	secrets := a.GetSecrets()
	before := u.GetRollout().GetBefore()
	isBehind := registry.UnderWay(u) && u.Rollout.Failed == "" && o.GetGeneration() < u.Generation
	// The assignment has the new secrets, and the report may have the new images, before the old run ends.
	if isBehind && o.GetGeneration() < a.GetGeneration() && file == before.File {
		secrets = before.Secrets
		if len(before.Images) > 0 {
			images = before.Images
		}
	}
	hasOtherImages := len(images) > 0 && !maps.Equal(images, u.GetImages())
	if len(u.GetImages()) == 0 { // the first copy of the new version has yet to report them
		hasOtherImages = hasOtherImages && isBehind
	}
	return RunningVersion{
		ID:       string(unit.HashOf(fmt.Append(nil, file, images, secrets)))[:12],
		Outgoing: file != u.GetFile() || hasOtherImages || !maps.Equal(secrets, u.GetSecrets()),
	}
}
