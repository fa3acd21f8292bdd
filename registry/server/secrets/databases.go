package secrets

import (
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
)

// databasesOf returns, for the units that get new secrets, the databases that get them too; see [deploy.DatabaseOf].
func databasesOf(p *status.Snapshot, renewed map[unit.Name][]string) map[unit.Name]unit.Name {
	texts := map[string]*deploy.Text{} // instances share theirs
	userOf := func(name unit.Name) deploy.SecretUser {
		u := registry.Lookup[registry.Unit](p.View, registry.UnitKey(name))
		if u.GetTarget() != registry.Target_LAUNCHED {
			return deploy.SecretUser{}
		}
		key := name.Prefix() + "." + name.Type() + " " + u.File
		if texts[key] == nil {
			texts[key] = deploy.NewFile(name, string(name), p.View.File(unit.Hash(u.File))).Text
		}
		return deploy.SecretUser{Runs: deploy.File{Name: name, Text: texts[key]}.Runs(), Renewed: renewed[name]}
	}
	databases := map[unit.Name]unit.Name{}
	for name := range renewed {
		if database, _ := deploy.DatabaseOf(name, userOf); database != "" {
			databases[name] = database
		}
	}
	return databases
}
