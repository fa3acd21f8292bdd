package quota

import (
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Usage is what a set stores.
type Usage struct {
	Units       uint64 // with templates and instances
	RecordBytes uint64
	files       files
	texts       map[unit.Name]unit.Hash // that its units have now
}

// files are the sizes of unit texts and of what they bundle. Each counts once.
type files map[unit.Hash]uint64

func (f files) addText(hash unit.Hash, read func(unit.Hash) []byte) {
	// Another text may bundle this one, which then still needs to be read.
	asText := "text " + hash
	if _, known := f[asText]; known {
		return
	}
	text := read(hash)
	f[asText], f[hash] = 0, uint64(len(text))
	for _, bundled := range bundle.Stored(text) {
		if _, known := f[bundled]; !known {
			f[bundled] = uint64(len(read(bundled)))
		}
	}
}

// bytesBeyond is the size of the files that are not among others.
func (f files) bytesBeyond(others files) (total uint64) {
	for hash, size := range f {
		if _, has := others[hash]; !has {
			total += size
		}
	}
	return total
}

// Measure reads the records of all units, and the files of the set's.
func Measure(view registry.View, set string) Usage {
	u := Usage{files: files{}, texts: map[unit.Name]unit.Hash{}}
	for name, rec := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
		record, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no set
		if record.GetSet() != set {
			continue
		}
		if isIn(record, set) {
			u.Units++
			u.texts[name] = unit.Hash(record.File)
		}
		u.count(rec)
		u.files.addText(unit.Hash(record.File), view.File)
		for _, v := range record.History {
			u.files.addText(unit.Hash(v.File), view.File)
		}
	}
	u.countReleases(view, set)
	u.countOwned(view, set)
	u.RecordBytes += u.files.bytesBeyond(nil)
	return u
}

func isIn(u *registry.Unit, set string) bool {
	return u.GetSet() == set && u.GetTarget() != registry.Target_GONE
}

func (u *Usage) count(rec registry.Record) { u.RecordBytes += uint64(len(rec.Key) + len(rec.Value)) }

func (u *Usage) countReleases(view registry.View, set string) {
	rec, _ := view.Get(registry.SetKey(set))
	u.count(rec)
	for _, r := range apps.All(registry.Lookup[registry.Set](view, registry.SetKey(set))) {
		for _, part := range r.Parts {
			u.files[unit.Hash(part)] = uint64(len(view.File(unit.Hash(part))))
		}
		for v := range apps.Versions(view, r) {
			u.files.addText(unit.Hash(v.File), view.File)
		}
	}
}

// countOwned adds secrets with all kept values, and the records of volumes and images.
func (u *Usage) countOwned(view registry.View, set string) {
	for rest, rec := range registry.Under[string](view, registry.SecretsPrefix) {
		if name, _, _ := strings.Cut(rest, "/"); registry.Lookup[registry.Secret](view, registry.SecretKey(name)).GetSet() == set {
			u.count(rec)
		}
	}
	for rec := range view.Range(registry.Prefix(registry.VolumeOwnersPrefix)) {
		if owner, _ := registry.Decode[registry.Owner](rec); owner.GetSet() == set {
			u.count(rec)
		}
	}
	for rec := range view.Range(registry.Prefix(registry.ImageRecordsPrefix)) {
		if image, _ := registry.Decode[registry.Image](rec); image.GetSet() == set {
			u.count(rec)
		}
	}
}

// imageSizes are the unpacked sizes of a set's pushed images, by digest.
func imageSizes(view registry.View, set string) files {
	sizes := files{}
	all, _ := images.WithMachines(view)
	for _, image := range all {
		if image.Set != set || !image.IsPushed() {
			continue
		}
		digest := unit.Hash(image.Digest)
		sizes[digest] = max(sizes[digest], image.SentBytes)
		for _, report := range image.Reports {
			sizes[digest] = max(sizes[digest], report.GetBytes())
		}
	}
	return sizes
}

// ImageBytes is the size of one copy of each of a set's pushed images.
func ImageBytes(view registry.View, set string) uint64 { return imageSizes(view, set).bytesBeyond(nil) }
