package apply

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/unit"
)

// keepProtections gives the changes of a rollback texts that have the units' present protections.
//
// No machine's systemd checks such a text: it differs from an accepted one only in [X-Cluster], and a
// rollback must work while machines are down.
func (c *checker) keepProtections() {
	view := c.snapshot.View
	if c.isRelease && !c.restoresRelease {
		return
	}
	known := map[[2]unit.Hash]api.KeptProtection{} // the instances of a template must get one text
	clear(c.protections.kept)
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
			kept = unprotect.Keep(change.Name, view.File(pair[1]), view.File(pair[0]), c.protections.named)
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
func (c *changeSet) withKept(
	view registry.View, name unit.Name, earlier *registry.UnitVersion, old *registry.Unit,
) *registry.UnitVersion {
	v := proto.CloneOf(earlier)
	if text := c.protections.kept[name].File; text != nil {
		v.File = string(unit.HashOf(text))
		secret := onlyForBackup(ownership.Member{Name: name, Text: text})
		if revision := old.GetSecrets()[secret]; revision != 0 && v.Secrets[secret] == 0 {
			v.Secrets = maps.Collect(maps.All(v.Secrets))
			v.Secrets[secret] = revision
		}
	}
	maps.Copy(v.Secrets, c.keepSecrets(view, name, unit.Hash(v.File), v.Secrets))
	return v
}

// keepSecrets returns the revisions that a rollback gives a unit with this file, in place of earlier ones.
func (c *changeSet) keepSecrets(
	view registry.View, name unit.Name, file unit.Hash, earlier map[string]uint64,
) map[string]uint64 {
	revisions := unprotect.KeepSecrets(view, earlier, c.protections.named)
	if len(revisions) > 0 {
		c.protections.secrets[name] = keptSecrets{c.text(view, file), revisions}
	}
	return revisions
}

// keptSecrets are the result of keepSecrets for a unit with a text.
type keptSecrets struct {
	text      []byte
	revisions map[string]uint64
}

// keptList returns the units that keep protections, sorted. One instance stands for those with its text.
func (c *changeSet) keptList() (list []api.KeptProtection) {
	all := maps.Clone(c.protections.kept)
	for name, secrets := range c.protections.secrets {
		kept := all[name]
		kept.Unit = name
		kept.File = secrets.text
		kept.Secrets = secrets.revisions
		for _, secret := range slices.Sorted(maps.Keys(secrets.revisions)) {
			kept.Keeps = append(slices.Clip(kept.Keeps), "the present value of the secret "+secret)
			kept.Subjects = kept.Subjects.With(secret)
		}
		all[name] = kept
	}
	listed := map[claimedFile]bool{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		kept := all[name]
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
		Notes: c.notes, Data: c.data, Routes: slices.Concat(c.routes, c.sitesDown),
		Ports: c.protections.ports, Unprotects: c.protections.ended, Kept: c.keptList(),
	}
}
