package server

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
)

// takesNewest reports whether a change without a file makes an instance take its template's
// newest text. A change that starts the instance does, unless the instance is running or
// was rolled back from that text.
func takesNewest(p *status.Picture, change api.Change, old *registry.Unit) bool {
	template := p.Template(change.Name)
	if change.File != "" || !status.Behind(template, old.GetFile()) {
		return false
	}
	inVain := func(v *registry.UnitVersion) bool { return v.GetFile() == template.GetFile() && v.GetFailed() != "" }
	if slices.ContainsFunc(old.GetHistory(), inVain) {
		return false
	}
	switch {
	case change.Restart:
		return true
	case change.Target == api.TargetLaunched:
		return old.GetTarget() != registry.Target_LAUNCHED || !p.Runs(change.Name)
	case change.Target == api.TargetLoaded:
		return old.GetTarget() == registry.Target_INACTIVE
	}
	return false
}
