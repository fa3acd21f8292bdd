package forecast

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/volume/space"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// The kinds of effects that say that a volume has no data yet.
const (
	Empty    = "empty"
	Replaced = "replaced"
)

// Unprotects says whether an effect leaves data behind, or with less protection than before.
func Unprotects(e api.DataEffect) bool {
	switch e.Kind {
	case Replaced, "unused", "fresh", "backups-end", "backups-expire", "fewer-copies", "not-replicated", confirmEnds:
		return true
	}
	return false
}

// Change is the units before and after a change, and the data that the cluster has.
type Change struct {
	Filled map[string]bool // the directories in which some machine has seen files

	Before, After []Unit
	Stored        map[string]Stored // by volume
	Pools         int               // how many machines can keep copies
	Absent        []string          // the host names of further ones that are out of reach
	Pair          *Pair             // nil: the cluster is no such pair
	Changed       map[unit.Name]bool

	// These ask machines, so they are called only for a change that needs them. Each may be nil.
	FreeSpace func(volume string) (_ space.DiskForecast, known bool) // on the machine of a stored volume
	// of the machines with pools that answer, by host name
	Rooms    func() map[string]space.DiskForecast
	InDocker func(volumes []string) DockerVolumes
}

// Stored is a volume that exists.
type Stored struct {
	Copies   int      // that its dataset is to have; 0: it has none
	Standbys []string // host names; the last is dropped first
	Primary  string   // host name
	Bytes    int64    // its size; 0: not known
	Dataset  string   // empty: it has none
	InSync   bool     // one of its standbys is

	Users []unit.Name // that have had it, the latest first
}

// finding is an effect without its volumes. In its texts, @@ stands for them.
type finding struct {
	kind         string
	warning      bool
	one, several string
	apart        string // findings that differ only in this are not joined
}

type forecast struct {
	Change
	before, after layout
	found         []finding
	volumes       map[finding][]string
}

// Effects returns what a change does to data, the warnings first.
func Effects(c Change) (effects []api.DataEffect) {
	c.Before = withStateVolumes(c.Before, c.Stored)
	c.After = withStateVolumes(c.After, c.Stored)
	f := forecast{Change: c, before: layoutOf(c.Before), after: layoutOf(c.After), volumes: map[finding][]string{}}
	names := slices.AppendSeq(slices.Collect(maps.Keys(f.before.volumes)), maps.Keys(f.after.volumes))
	slices.Sort(names)
	names = slices.Compact(names)
	f.compareUse(names)
	comparisons := []func(name string, was, is volume){
		f.compareBackups, f.compareKeep, f.compareCopies, f.compareFresh, f.compareLimits, f.warnOfStandby,
	}
	for _, compare := range comparisons {
		for _, name := range names {
			compare(name, f.before.volumes[name], f.after.volumes[name])
		}
	}
	for _, name := range names {
		f.compareHostNames(name, f.before.volumes[name], f.after.volumes[name])
		f.warnOfPorts(name, f.before.volumes[name], f.after.volumes[name])
	}
	f.compareSpace(names)
	f.warnOfMissingBackups()
	f.warnOfUnreported()
	f.warnOfOverlaps()
	var others []api.DataEffect
	for _, found := range f.found {
		if e := found.about(f.volumes[found]); e.Warning {
			effects = append(effects, e)
		} else {
			others = append(others, e)
		}
	}
	return append(effects, others...)
}

func (f finding) about(volumes []string) api.DataEffect {
	text := f.one
	if len(volumes) > 1 {
		text = cmp.Or(f.several, f.one)
	}
	return api.DataEffect{Kind: f.kind, Volumes: volumes, Warning: f.warning, Text: strings.Replace(text, "@@", phrase.SomeOf(volumes), 1)}
}

// add joins the volumes that have the same finding.
func (f *forecast) add(found finding, volumes ...string) {
	if f.volumes[found] == nil && len(volumes) > 0 {
		f.found = append(f.found, found)
	}
	f.volumes[found] = append(f.volumes[found], volumes...)
}

func warning(kind, one, several, rest string) finding {
	return finding{kind: kind, warning: true, one: one + rest, several: cmp.Or(several, one) + rest}
}

func remark(kind, one, several, rest string) finding {
	found := warning(kind, one, several, rest)
	found.warning = false
	return found
}

// compareUse finds the volumes that come and go. Both at once is what a rename looks like.
func (f *forecast) compareUse(names []string) {
	var fresh, left []string
	for _, name := range names {
		_, stored := f.Stored[name]
		switch was, is := f.before.volumes[name].used(), f.after.volumes[name].used(); {
		case is && !was && !stored:
			if !f.takesOverDirectory(name) && !f.after.isExternal(name) { // a deployer doesn't see such a volume
				fresh = append(fresh, name)
			}
		case was && !is && stored:
			left = append(left, name)
		}
	}
	notInDocker := f.findInDocker(fresh)
	unused := warning("unused", "@@ is no longer used; its", "@@ are no longer used; their", " data stays until clusterctl volume rm")
	if len(fresh) > 0 && len(left) > 0 {
		f.add(warning(Replaced, "@@ starts", "@@ start", " empty, and "+unused.about(left).Text), fresh...)
		return
	}
	f.add(unused, left...)
	mayHaveData := func(name string) bool { return f.after.volumes[name].local }
	f.add(startEmpty(), slices.DeleteFunc(notInDocker, mayHaveData)...)
}

func startEmpty() finding { return remark(Empty, "@@ starts", "@@ start", " empty") }

// StartEmpty returns the effect of the kind [Empty] for these volumes.
func StartEmpty(volumes []string) api.DataEffect { return startEmpty().about(volumes) }

func (f *forecast) compareKeep(name string, was, is volume) {
	if keepsFewer(was, is) {
		f.add(warning("backups-expire", "BackupKeep= deletes old backups of @@", "", " that were kept so far"), name)
	}
}

func (f *forecast) compareBackups(name string, was, is volume) {
	switch {
	case was.backup == is.backup:
	case is.backup == "":
		f.add(warning("backups-end", "backups of @@ end", "", ""), name)
	case was.backup != "":
		f.add(remark("backups-move", "backups of @@ go to the repository of the secret ", "", is.backup+", and no longer to that of "+was.backup), name)
	case was.used():
		f.add(remark("backups-begin", "backups of @@ begin", "", ""), name)
	}
}

func (f *forecast) compareCopies(name string, was, is volume) {
	if is.mounted && !was.mounted {
		f.add(warning("not-replicated", "@@ is not replicated: it mounts", "@@ are not replicated: they mount", " a disk or directory of one machine"), name)
	}
	if keepsItsCopies(was, is) {
		return
	}
	stored, exists := f.Stored[name]
	had, kept := cmp.Or(stored.Copies, was.copies), max(is.copies, 1)
	switch {
	case dropsCopies(was, is, stored):
		f.add(fewerCopies(kept, stored.Standbys), name)
	case is.copies <= max(had, 1):
	case is.because != "":
		f.add(warning("replicated-with", "@@ gets", "@@ get", fmt.Sprintf(" %d copies too, because %s asks for them and runs on the same machine", is.copies, is.because)), name)
	case exists:
		f.add(remark("more-copies", "@@ gets", "@@ get", fmt.Sprintf(" %d copies", is.copies)), name)
	}
	if exists && had == 0 && is.copies > 0 {
		effect := " units wait for that at their next start"
		if is.copies > 1 {
			effect = " units wait for that, and running services restart"
		}
		f.add(remark("into-pool", "@@ is copied into the pool; its", "@@ are copied into the pool; their", effect), name)
		if len(was.users) > 1 {
			f.add(remark("stop-together", "the services that share @@ all stop during that copy", "", ""), name)
		}
	}
	if is.copies > max(f.Pools, 1) {
		fix := "add machines that have btrfs-progs, or lower Copies="
		if len(f.Absent) > 0 {
			fix = "bring " + phrase.SomeOf(f.Absent) + " back, or add machines that have btrfs-progs"
		}
		f.add(warning("few-machines", "@@ can have only ", "", fmt.Sprintf("%d of %d copies; %s", f.Pools, is.copies, fix)), name)
	}
}

// compareFresh finds, across two files, the contradiction that is refused within one.
func (f *forecast) compareFresh(name string, was, is volume) {
	for _, u := range slices.Sorted(slices.Values(is.fresh)) {
		if !slices.Contains(was.fresh, u) {
			f.add(warning("fresh", "Data=fresh of "+u+" contradicts the Copies=, Backup= or DataMax= of @@", "", ": the data has one primary; take Data=fresh out, or give the unit a volume of its own"), name)
		}
	}
}

func fewerCopies(kept int, standbys []string) finding {
	rest := " no standby"
	if kept > 1 {
		rest = fmt.Sprintf(" %d copies", kept)
	}
	if dropped := standbys[min(kept-1, len(standbys)):]; len(dropped) == 1 {
		rest += ": the copy on " + dropped[0] + " is deleted"
	} else if len(dropped) > 1 {
		rest += ": the copies on " + phrase.SomeOf(dropped) + " are deleted"
	}
	return warning("fewer-copies", "@@ keeps", "@@ keep", rest)
}

// sizeText writes a size as DataMax= takes it.
func sizeText(bytes int64) string {
	suffix := ""
	for _, next := range []string{"K", "M", "G", "T"} {
		if bytes%1024 == 0 {
			bytes, suffix = bytes/1024, next
		}
	}
	if suffix == "" { // a fraction, such as 3.6G
		return phrase.Size(uint64(bytes))
	}
	return fmt.Sprint(bytes, suffix)
}
