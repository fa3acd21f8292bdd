package releaser

import (
	"maps"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// mayMigrate says whether the release starts a job, or brings a new text or image. Either can
// rewrite the data, and only the snapshot would undo that. Scaling, removing units and passing on
// a secret run no new code.
func (p plan) mayMigrate() bool {
	before := map[unit.Name]*registry.UnitVersion{}
	for name, u := range apps.Units(p.Content) {
		before[name] = u.Before.GetVersion()
	}
	var alike bundle.Alike
	for name, u := range apps.Units(p.Content) {
		if !u.Touched || u.Want == nil {
			continue
		}
		was := before[name]
		if template, isInstance := name.Template(); isInstance && was == nil {
			was = before[template]
		}
		file := unit.Hash(u.Want.Version.File)
		if was == nil || u.Inherited || !alike.Same(unit.Hash(was.File), file, p.Text) {
			return true
		}
		if !maps.Equal(was.Images, u.Want.Version.Images) {
			return true
		}
		starts := u.Want.Target == registry.Target_LAUNCHED && !u.Want.Finished
		if starts && deploy.NewFile(name, string(name), p.Text(file)).Runs().IsJob() {
			return true
		}
	}
	return false
}
