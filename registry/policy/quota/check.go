package quota

import (
	"fmt"
	"io"
	"sync/atomic"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// CheckUnits refuses new records of units for which a set has no room. read returns sent and stored files.
func CheckUnits(view registry.View, set string, changed map[unit.Name]*registry.Unit, read func(unit.Hash) []byte) error {
	g := registry.GrantOf(view, set)
	if g.GetUnitsMax() == 0 && g.GetRecordBytes() == 0 {
		return nil
	}
	used, before, after := Measure(view, set), files{}, files{}
	units, added, freed := used.Units, uint64(0), uint64(0)
	for name, text := range used.texts {
		before.addText(text, read)
		if changed[name] == nil {
			after.addText(text, read)
		}
	}
	for name, next := range changed {
		old := registry.Lookup[registry.Unit](view, registry.UnitKey(name))
		was, is := isIn(old, set), isIn(next, set)
		if is {
			after.addText(unit.Hash(next.File), read)
		}
		switch {
		case is && !was:
			units, added = units+1, added+uint64(len(registry.Encode(next)))
		case was && !is:
			units, freed = units-1, freed+uint64(len(registry.Encode(old)))
		}
	}
	if g.UnitsMax > 0 && units > max(g.UnitsMax, used.Units) {
		return api.Refused("application %s: it would have %d units, and is limited to %d; destroy some, or ask an admin to run: clusterctl grant --set %[1]s --units %[2]d", set, units, g.UnitsMax)
	}
	// Replaced files stay in the history, so only the net decrease makes up for new ones.
	freed += before.bytesBeyond(nil) - min(before.bytesBeyond(nil), after.bytesBeyond(nil))
	return used.check(set, g, added+after.bytesBeyond(used.files), freed)
}

// CheckRecords refuses to add bytes for which a set has no room, unless as many go out of use.
func CheckRecords(view registry.View, set string, added, freed uint64) error {
	if g := registry.GrantOf(view, set); g.GetRecordBytes() > 0 {
		return Measure(view, set).check(set, g, added, freed)
	}
	return nil
}

func (u Usage) check(set string, g *registry.Grant, added, freed uint64) error {
	total := u.RecordBytes + added
	if g.RecordBytes == 0 || total <= g.RecordBytes || added <= freed {
		return nil
	}
	return api.Refused("application %s: its units, files, secrets and history would take %s, and are limited to %s; remove some, or ask an admin to run: clusterctl grant --set %[1]s --records %[4]dM",
		set, phrase.Size(total), phrase.Size(g.RecordBytes), total>>20+1)
}

// Push is the room for one image. The zero value has no limit.
type Push struct {
	set         string
	limit, used uint64
	isKept      bool // the set has this very image already
}

// PushOf returns the room that a set has for an image.
func PushOf(view registry.View, image *registry.Image) Push {
	p := Push{set: image.Set, limit: registry.GrantOf(view, image.Set).GetImageBytes()}
	if p.limit > 0 {
		sizes := imageSizes(view, image.Set)
		_, p.isKept = sizes[unit.Hash(image.Digest)]
		p.used = sizes.bytesBeyond(nil)
	}
	return p
}

// Check refuses an image of this size.
func (p Push) Check(bytes uint64) error {
	total := p.used + bytes
	if p.isKept {
		total = bytes
	}
	if p.limit == 0 || total <= p.limit {
		return nil
	}
	return api.Refused("application %s: its pushed images take %s, and this one exceeds their limit of %s; remove some with clusterctl image rm, or ask an admin to run: clusterctl grant --set %[1]s --images %[4]dG",
		p.set, phrase.Size(p.used), phrase.Size(p.limit), total>>30+1)
}

// Upload counts the bytes of a push, and fails as soon as they exceed its room.
type Upload struct {
	From io.Reader
	Room Push
	Sent atomic.Uint64
}

func (u *Upload) Read(to []byte) (int, error) {
	n, err := u.From.Read(to)
	if refused := u.Room.Check(u.Sent.Add(uint64(n))); refused != nil {
		return 0, refused
	}
	return n, err
}

// The limits that a warning suggests, and that a set gets with its first deployer.
const (
	DefaultRecordBytes = 64 << 20
	DefaultImageBytes  = 20 << 30
)

// LackingFlags returns the flags of clusterctl grant for the limits that a grant lacks, each after a blank.
func LackingFlags(g *registry.Grant) (flags string) {
	if g.GetRecordBytes() == 0 {
		flags += fmt.Sprintf(" --records %dM", DefaultRecordBytes>>20)
	}
	if g.GetImageBytes() == 0 {
		flags += fmt.Sprintf(" --images %dG", DefaultImageBytes>>30)
	}
	return flags
}

// Warnings names the limits that a set with deployers lacks.
func Warnings(view registry.View, set string) []string {
	flags := LackingFlags(registry.GrantOf(view, set))
	if flags == "" {
		return nil
	}
	return []string{fmt.Sprintf("the application %s can use up storage that all applications share; an admin limits it with: clusterctl grant --set %[1]s%s", set, flags)}
}
