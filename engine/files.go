package engine

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
)

// fileEntry is one unit file. References may come before the file does.
type fileEntry struct {
	modified registry.Revision // 0: not there
	refs     int               // units that need it kept, and texts that it comes with
	beside   []unit.Hash       // what comes with it, while it is there
	ends     ending            // how a unit that runs it ends; set when first asked
	// same is what the file asks for each instance of the template sameOf, once
	// that is known, and no specifier makes it differ.
	same   *asks
	sameOf unit.Name
}

// asks is what a unit's file asks of machines.
type asks struct {
	options unit.Options
	needs   unit.Resources
	ports   []unit.Port
	// requires are the units that it requires on its machine.
	requires []unit.Name
	volumes  []string // and directories, whose data it needs
}

// tell adds to what placement knows of a unit what its file asks.
func (a asks) tell(to *placement.Unit) {
	to.Options, to.Needs, to.Ports, to.Requires, to.Volumes = a.options, a.needs, a.ports, a.requires, a.volumes
}

// askedBy is what placement has of a unit's file.
func askedBy(u placement.Unit) asks { return asks{u.Options, u.Needs, u.Ports, u.Requires, u.Volumes} }

// sources are a unit's files, as placement keeps them for the engine: first the
// one that its wishes were read from, or noFile, then the others that it uses or
// could go back to.
type sources string

const (
	noFile   = "-"
	fewFiles = 8 // lists up to this length stay on the stack
)

// asked is the file that the wishes were read from.
func (s sources) asked() unit.Hash {
	first, _, _ := strings.Cut(string(s), " ")
	if first == noFile {
		return ""
	}
	return unit.Hash(first)
}

func newSources(asked unit.Hash, files []unit.Hash) sources {
	all := make([]string, 1, fewFiles)
	if all[0] = string(asked); asked == "" {
		all[0] = noFile
	}
	for _, h := range files {
		if !slices.Contains(all, string(h)) {
			all = append(all, string(h))
		}
	}
	return sources(strings.Join(all, " "))
}

// appendFiles appends what a unit uses, or could go back to.
func (u *unitEntry) appendFiles(files []unit.Hash) []unit.Hash {
	add := func(h string) {
		if h != "" {
			files = append(files, unit.Hash(h))
		}
	}
	if u.rec != nil {
		add(u.rec.File)
		for _, v := range u.rec.History {
			add(v.File)
		}
		add(u.rec.Rollout.GetBefore().GetFile())
	}
	for _, a := range u.assigned.all() {
		add(a.GetFile())
	}
	return files
}

func (x *index) file(h unit.Hash) *fileEntry {
	f := x.files[h]
	if f == nil {
		f = &fileEntry{}
		x.files[h] = f
	}
	return f
}

// refer counts a unit's files, by 1 or -1.
func (x *index) refer(s sources, by int) {
	for text := range strings.SplitSeq(string(s), " ") {
		if text != noFile && text != "" {
			h := unit.Hash(text)
			f := x.file(h)
			f.refs += by
			x.useOf(h, f)
		}
	}
}

// useOf keeps the list of files nobody uses. The time since when is filled in
// by the next decision, which knows the time.
func (x *index) useOf(h unit.Hash, f *fileEntry) {
	switch {
	case f.modified == 0 && f.refs == 0:
		delete(x.files, h)
		delete(x.unused, h)
	case f.modified == 0 || f.refs > 0:
		delete(x.unused, h)
	default:
		if _, ok := x.unused[h]; !ok {
			x.unused[h] = time.Time{}
		}
	}
}

func (x *index) applyFile(h unit.Hash, e registry.Event) {
	f := x.file(h)
	f.modified, f.same, f.ends = modified(e), nil, unasked
	x.referBeside(f, bundle.Stored(e.Value))
	delete(x.unused, h) // written again: its time starts again
	x.useOf(h, f)
	for name := range x.lacking[h] {
		x.dirty[name] = true
	}
	delete(x.lacking, h)
	if x.parsed.hash == h {
		x.parsed = parsed{}
	}
}

// referBeside keeps the files that come with a text for as long as the text is kept.
func (x *index) referBeside(text *fileEntry, now []unit.Hash) {
	count := func(hashes []unit.Hash, by int) {
		for _, h := range hashes {
			f := x.file(h)
			f.refs += by
			x.useOf(h, f)
		}
	}
	count(now, 1)
	count(text.beside, -1)
	text.beside = now
}

// asks reads what a unit's file asks. If before, which placement already has,
// is from the same file, the file is not read again.
func (x *index) asks(u *unitEntry, before placement.Unit) (asks, error) {
	h := x.fileNow(u, before)
	if h != "" && sources(before.Source).asked() == h {
		return askedBy(before), nil
	}
	f := x.files[h]
	if f == nil || f.modified == 0 {
		return asks{}, x.lack(h, u.name)
	}
	template, instance := u.name.Template()
	if instance && f.same != nil && f.sameOf == template {
		return *f.same, nil
	}
	if x.parsed.hash != h {
		src, there := x.records.Get(registry.FileKey(h))
		if !there { // it was just deleted, and that event has not arrived yet
			return asks{}, x.lack(h, u.name)
		}
		x.parsed = parse(u.name, src.Value)
		x.parsed.hash = h
	}
	a, err := x.parsed.asks(u.name)
	if err != nil {
		x.awaitFile(h, u.name) // a damaged file may be repaired
	} else if instance && !x.parsed.specific {
		f.same, f.sameOf = &a, template
	}
	return a, err
}

// alike reports whether a unit can change from one text to the other without a restart.
func (x *index) alike(a, b string) bool {
	return x.same.Same(unit.Hash(a), unit.Hash(b), func(h unit.Hash) []byte {
		src, _ := x.records.Get(registry.FileKey(h))
		return src.Value
	})
}

func (x *index) lack(h unit.Hash, name unit.Name) error {
	x.awaitFile(h, name)
	return fmt.Errorf("its file %s is not in the registry; submit it again", h.Short())
}

// awaitFile marks a unit to be decided again once its file is written.
func (x *index) awaitFile(h unit.Hash, name unit.Name) {
	if x.lacking[h] == nil {
		x.lacking[h] = map[unit.Name]bool{}
	}
	x.lacking[h][name] = true
}

// parsed is a unit file that was parsed.
type parsed struct {
	hash     unit.Hash
	file     *unit.File
	runs     *unit.File // what systemd gets of it: its limits and ports count
	specific bool       // it has specifiers, so it may ask for something different for each instance
	err      error
}

// parse parses a file, and renders it if need be. One that can't be rendered
// asks for what it says itself: the machines will report what is wrong with it.
func parse(name unit.Name, src []byte) parsed {
	var p parsed
	p.file, p.err = unit.Parse(string(name), src)
	p.runs = p.file
	if loaded, err := container.Load(name, src); err == nil {
		p.runs = loaded.File
	}
	p.specific = bytes.ContainsRune(src, '%') || p.err == nil && namesInstance(p.runs, name)
	return p
}

// namesInstance reports whether a template's file names a unit or volume that
// depends on the instance, and so belongs to one unit only.
func namesInstance(f *unit.File, name unit.Name) bool {
	template, ok := name.Template()
	if !ok {
		return false
	}
	instance, _ := name.Instance()
	return !slices.Equal(f.Required(name), f.Required(template.InstanceOf("another:instance"))) ||
		slices.ContainsFunc(append(f.Volumes(name), f.Directories(name)...), func(volume string) bool { return strings.Contains(volume, instance) })
}

// asks is what the file asks for a unit.
func (p parsed) asks(name unit.Name) (asks, error) {
	if p.err != nil {
		return asks{}, p.err
	}
	options, err := p.file.Options(name)
	if err != nil {
		return asks{}, err
	}
	needs, err := p.runs.Resources(name)
	if err != nil {
		return asks{}, err
	}
	return asks{options, needs, p.runs.Ports(name), p.runs.Required(name), append(p.runs.Volumes(name), p.runs.Directories(name)...)}, nil
}

// collectFiles deletes the files nobody has used for a while. The delay is for
// files that came just before the unit that uses them.
func (x *index) collectFiles(now time.Time) []change {
	var changes []change
	for _, h := range sortedKeys(x.unused) {
		since := x.unused[h]
		if since.IsZero() {
			x.unused[h] = now
			continue
		}
		if now.Sub(since) < x.timing.FileGrace {
			continue
		}
		x.unused[h] = now // if this does not commit, the delay starts again
		c := change{note: "unit file collected", reason: h.Short()}
		c.delete(registry.FileKey(h), x.files[h].modified)
		changes = append(changes, c)
	}
	return changes
}
