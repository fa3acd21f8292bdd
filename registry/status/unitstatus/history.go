package unitstatus

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// History is a unit's versions as people see them.
func History(view registry.View, u *registry.Unit) []api.UnitVersion {
	kept := registry.Versions(u)
	all := make([]api.UnitVersion, len(kept))
	for i, v := range kept {
		_, there := view.Get(registry.FileKey(unit.Hash(v.GetFile())))
		all[i] = api.UnitVersion{
			Number: v.GetNumber(), Present: i == 0 && u.GetFile() != "", Hash: unit.Hash(v.GetFile()), Lost: !there,
			Who: v.GetWho(), Why: v.GetWhy(), Images: v.GetImages(), Secrets: v.GetSecrets(), Failed: v.GetFailed(),
			Unsettled: v.GetUnsettled(), Rejected: v.GetRejected(),
		}
		if v.GetSubmittedUnixMs() != 0 {
			all[i].Since = time.UnixMilli(v.GetSubmittedUnixMs())
		}
		if i+1 < len(kept) {
			all[i].Changed = changedSince(view, kept[i+1], v)
		}
	}
	return all
}

// changedSince says in which parts a version differs from an older one. An image whose
// digest is known for only one of them doesn't count: the other version may never have
// run.
func changedSince(view registry.View, old, v *registry.UnitVersion) []string {
	var changed []string
	if old.GetFile() != v.GetFile() {
		changed = changedText(view.File(unit.Hash(old.GetFile())), view.File(unit.Hash(v.GetFile())))
	}
	for _, name := range slices.Sorted(maps.Keys(v.GetImages())) {
		if was := old.GetImages()[name]; was != "" && was != v.GetImages()[name] {
			changed = append(changed, "image "+name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(v.GetSecrets())) {
		if was := old.GetSecrets()[name]; was != 0 && was != v.GetSecrets()[name] {
			changed = append(changed, "secret "+name)
		}
	}
	return changed
}

// changedText lists what differs between two texts: the text itself, and the files
// that come with it. If a text is lost, it counts as different as a whole.
func changedText(old, text []byte) []string {
	old, had := bundle.Cut(old)
	text, has := bundle.Cut(text)
	var changed []string
	if !bytes.Equal(old, text) {
		changed = append(changed, "text")
	}
	if len(old) == 0 || len(text) == 0 {
		return changed
	}
	differs := map[string]bool{}
	for _, f := range slices.Concat(had, has) {
		hasContent := f.Hash != "" || f.IsProgram()
		isInOne := !slices.Contains(had, f) || !slices.Contains(has, f)
		differs[f.Path] = differs[f.Path] || hasContent && isInOne
	}
	for _, path := range slices.Sorted(maps.Keys(differs)) {
		if differs[path] {
			changed = append(changed, "./"+path)
		}
	}
	return changed
}
