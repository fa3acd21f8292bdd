package apply

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ownership"
	"github.com/clusterd/clusterd/registry/unprotect"
	"github.com/clusterd/clusterd/unit"
)

// keepProtections gives the changes of a rollback texts that have the units' present protections.
//
// No machine's systemd checks such a text: it differs from an accepted one only in [X-Cluster], and a
// rollback must work while machines are down.
func (c *changeSet) keepProtections(view registry.View) {
	if !c.protections.keeps {
		return
	}
	known := map[[2]unit.Hash]api.KeptProtection{} // the instances of a template must get one text
	c.protections.kept = map[unit.Name]api.KeptProtection{}
	for i, change := range c.Changes {
		pair := [2]unit.Hash{c.earlierFile(view, change), ""}
		if pair[0] != "" {
			pair[1] = presentFile(view, change.Name)
		}
		if pair[1] == "" || pair[0] == pair[1] {
			continue
		}
		kept, isKnown := known[pair]
		if !isKnown {
			kept.File, kept.Keeps = unprotect.Keep(change.Name, view.File(pair[1]), view.File(pair[0]))
			known[pair] = kept
		}
		if len(kept.Keeps) == 0 {
			continue
		}
		if len(c.protections.kept) == 0 { // both belong to the caller
			c.Changes = slices.Clone(c.Changes)
			c.Files = maps.Collect(maps.All(c.Files))
		}
		kept.Unit = change.Name
		c.protections.kept[change.Name] = kept
		c.Changes[i].File = unit.HashOf(kept.File)
		c.Files[c.Changes[i].File] = kept.File
		delete(c.parsed, change.Name)
	}
}

// earlierFile returns the file that a change brings back; empty if it is no rollback.
func (c *changeSet) earlierFile(view registry.View, change api.Change) unit.Hash {
	if c.isRelease {
		return change.File
	}
	if change.Version == 0 {
		return ""
	}
	for _, v := range registry.Versions(registry.Lookup[registry.Unit](view, registry.UnitKey(change.Name))) {
		if v.GetNumber() == change.Version {
			return unit.Hash(v.GetFile())
		}
	}
	return ""
}

// presentFile is the template's for an instance that a rollback brings back.
func presentFile(view registry.View, name unit.Name) unit.Hash {
	file := fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(name)))
	if template, isInstance := name.Template(); isInstance && file == "" {
		return presentFile(view, template)
	}
	return file
}

// withKept returns the version that a rollback gives a unit, which is now old, in place of an earlier one.
func (c *changeSet) withKept(name unit.Name, earlier *registry.UnitVersion, old *registry.Unit) *registry.UnitVersion {
	kept, keeps := c.protections.kept[name]
	if !keeps {
		return earlier
	}
	v := proto.CloneOf(earlier)
	v.File = string(unit.HashOf(kept.File))
	secret := onlyForBackup(ownership.Member{Name: name, Text: kept.File})
	if revision := old.GetSecrets()[secret]; revision != 0 && v.Secrets[secret] == 0 {
		v.Secrets = maps.Collect(maps.All(v.Secrets))
		v.Secrets[secret] = revision
	}
	return v
}

// keptList returns the units that keep protections, sorted. One instance stands for those with its text.
func (c *changeSet) keptList() (list []api.KeptProtection) {
	listed := map[claimedFile]bool{}
	for _, name := range slices.Sorted(maps.Keys(c.protections.kept)) {
		kept := c.protections.kept[name]
		if key := (claimedFile{name.Prefix(), unit.HashOf(kept.File)}); !listed[key] {
			listed[key] = true
			list = append(list, kept)
		}
	}
	return list
}

// answerOfDryRun returns the findings of prepare.
func (c *changeSet) answerOfDryRun() *api.DryRun {
	return &api.DryRun{
		Notes: c.notes, Data: c.data, Routes: c.routes,
		Ports: c.protections.ports, Unprotects: c.protections.ended, Kept: c.keptList(),
	}
}
