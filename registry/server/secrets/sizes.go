package secrets

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/secretsize"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// checkUsers refuses new values of secrets if a unit that names one could not start with them.
// Values that are no larger than the present ones always pass, so that secrets which are too
// large together can be made smaller one by one.
func checkUsers(p *status.Snapshot, values []api.SecretValue) error {
	sizes := secretsize.Cache{}
	present := func(name string) int { return sizes.Of(p.View, name, registry.CurrentRevision(p.Secrets.Record(name))) }
	given, grows := map[string]int{}, map[string]bool{}
	for _, v := range values {
		if given[v.Name] = len(v.Text); len(v.Text) > present(v.Name) {
			grows[v.Name] = true
		}
	}
	if len(grows) == 0 {
		return nil
	}
	for user, u := range p.UnitRecords.Stored() {
		file := unit.Hash(u.GetFile())
		if !slices.ContainsFunc(p.Files.About(p.View, file, user).Secrets, func(name string) bool { return grows[name] }) {
			continue
		}
		if err := secretsize.Check(user, p.View.File(file), func(name string) int {
			if size, isNew := given[name]; isNew {
				return size
			}
			return present(name)
		}); err != nil {
			return err
		}
	}
	return nil
}
