package apply

import (
	"fmt"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// changesByName are the changes of the request.
func (c *changeSet) changesByName() map[unit.Name]api.Change {
	changes := map[unit.Name]api.Change{}
	for _, change := range c.Changes {
		changes[change.Name] = change
	}
	return changes
}

// handlerNote says why a unit in OnFailure= or OnSuccess= may not be there when it is needed;
// empty if it will be. A target is taken to be the machine's own.
func (c *changeSet) handlerNote(view registry.View, changes map[unit.Name]api.Change, user unit.Name, d unit.Dependency) string {
	has := func(name unit.Name) (target registry.Target, file unit.Hash) {
		rec, _ := view.Get(registry.UnitKey(name))
		u, _ := registry.Decode[registry.Unit](rec) // nil without one
		target, file = u.GetTarget(), unit.Hash(u.GetFile())
		change := changes[name]
		if change.File != "" {
			file = change.File
		}
		switch {
		case change.Target == api.TargetLaunched:
			target = registry.Target_LAUNCHED
		case change.Target == api.TargetGone, target == registry.Target_GONE && change.File == "":
			file = ""
		case change.Target != "":
			target = registry.Target_LOADED
		}
		return target, file
	}
	where := fmt.Sprintf("%s:%d: %s= names %s", user, d.Line, d.Kind, d.Unit)
	target, file := has(d.Unit)
	if file == "" {
		lacking := d.Unit
		if template, ok := d.Unit.Template(); ok {
			lacking = template
			_, file = has(template)
		}
		if file != "" || d.Unit.Type() == "target" {
			return ""
		}
		return fmt.Sprintf("%s, which the cluster doesn't have; submit %s, unless each machine has its own", where, lacking)
	}
	f, err := unit.Parse(string(d.Unit), c.text(view, file))
	if err != nil || target != registry.Target_LAUNCHED || f.IsJob() {
		return ""
	}
	if options, _ := f.Options(d.Unit); options.Global {
		return ""
	}
	return fmt.Sprintf("%s, which is started, and so is on one machine only; to have it wherever it is needed: clusterctl unload %s", where, d.Unit)
}
