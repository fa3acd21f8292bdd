package images

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit/run"
)

// Record is an image's record, with what machines are told of it and what they report.
type Record struct {
	*registry.Image
	ID       string
	Ref      run.Image // with the digest, if that is known
	Modified registry.Revision
	Current  bool // it is what its name stands for
	Orders   map[registry.MachineID]*registry.ImageOrder
	Reports  map[registry.MachineID]*registry.ImageReport
}

// ID names the record of an image. One that is pulled ahead has one record, whatever its digest.
func ID(i *registry.Image) string {
	text := i.Set + " " + i.Name
	if i.IsPushed() {
		text += " " + i.Digest
	} else if status.IsPulledTag(i) {
		text += " tag"
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// Records returns the records, without their orders and reports, sorted by ID.
func Records(view registry.View) (all []*Record) {
	current := map[[2]string]*Record{}
	for id, rec := range registry.Under[string](view, registry.ImageRecordsPrefix) {
		image, err := registry.Decode[registry.Image](rec)
		if err != nil {
			continue // its orders stay as they are
		}
		r := &Record{Image: image, ID: id, Modified: rec.Modified}
		r.Ref, _ = run.ParseImage(image.Order().Image) // the API has read it
		if name := [2]string{r.Set, r.Name}; r.IsPushed() && (current[name] == nil || r.Number > current[name].Number) {
			current[name] = r
		}
		all = append(all, r)
	}
	for _, r := range current {
		r.Current = true
	}
	return all
}

// WithMachines is Records with the orders and reports. It also returns the keys of those that have no record.
func WithMachines(view registry.View) (all []*Record, orphans []string) {
	all = Records(view)
	byID := map[string]*Record{}
	for _, r := range all {
		byID[r.ID], r.Orders, r.Reports = r, map[registry.MachineID]*registry.ImageOrder{}, map[registry.MachineID]*registry.ImageReport{}
	}
	for rest, rec := range registry.Under[string](view, registry.ImageMachinesPrefix) {
		m, id, isOrder := registry.CutImageKey(rest)
		switch r := byID[id]; {
		case r != nil && isOrder:
			r.Orders[m], _ = registry.Decode[registry.ImageOrder](rec) // one that can't be read is written again
		case r != nil:
			r.Reports[m], _ = registry.Decode[registry.ImageReport](rec)
		default:
			if _, unreadable := view.Get(registry.ImageKey(id)); !unreadable {
				orphans = append(orphans, rec.Key)
			}
		}
	}
	return all, orphans
}

// Machines are those with an order, sorted.
func (r *Record) Machines() []registry.MachineID { return slices.Sorted(maps.Keys(r.Orders)) }

// Has says whether a machine reports the image. A tag counts only if it was looked up for the present order.
func (r *Record) Has(m registry.MachineID) bool {
	report := r.Reports[m]
	return report.GetDigest() != "" && (report.Digest == r.Digest || report.AddedUnixMs == r.AddedUnixMs)
}

// SameRepository compares two names without their tags and digests.
func SameRepository(a, b run.Image) bool {
	return a.Registry == b.Registry && a.Repository == b.Repository
}

// IsSame compares two names by their digests if both have one, and otherwise by their tags.
func IsSame(a, b run.Image) bool {
	if a.Digest != "" && b.Digest != "" {
		return SameRepository(a, b) && a.Digest == b.Digest
	}
	return SameRepository(a, b) && a.Tag == b.Tag
}

// CanKeep says whether a machine could be given a pushed image for some processors now. The
// architecture is empty for a script, which any machine can keep.
func CanKeep(p *status.Snapshot, m registry.MachineID, architecture string) bool {
	info := p.Machine(m)
	facts := info.Record.GetFacts()
	fits := info.Record != nil && (architecture == "" || facts[registry.FactArch] == architecture)
	return info.Reachable() && fits && !IsDrained(p, m)
}

// IsDrained says that a machine's copies are to leave it.
func IsDrained(p *status.Snapshot, m registry.MachineID) bool {
	return registry.Lookup[registry.Settings](p.View, registry.SettingsKey(m)).GetDrain()
}

// ImageHosts returns the machines that can keep a pushed image, the best first: those with room on
// their disks, then those that keep it under another name, then those that keep other images of its
// repository and so have most of its layers, then those that keep the fewest images.
func ImageHosts(p *status.Snapshot, all []*Record, ref run.Image, architecture string) (fit []registry.MachineID) {
	const fullDisk, otherImage, otherRepository = 1 << 40, 1 << 30, 1 << 20
	same := map[registry.MachineID]bool{}
	related, cost := map[registry.MachineID]bool{}, map[registry.MachineID]int64{}
	for _, r := range all {
		for m := range r.Orders {
			related[m], cost[m] = related[m] || r.IsPushed() && SameRepository(r.Ref, ref), cost[m]+1
			same[m] = same[m] || r.IsPushed() && r.Digest == ref.Digest
		}
	}
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		if !CanKeep(p, m, architecture) {
			continue
		}
		if fit = append(fit, m); p.Machine(m).Record.DiskPercent > 0 {
			cost[m] += fullDisk
		}
		if !same[m] {
			cost[m] += otherImage
		}
		if !related[m] {
			cost[m] += otherRepository
		}
	}
	slices.SortStableFunc(fit, func(a, b registry.MachineID) int { return cmp.Compare(cost[a], cost[b]) })
	return fit
}
