package state

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/bundle"
)

// Files counts the references to unit files, collects the unused ones, and answers
// questions about their contents.
type Files struct {
	grace   time.Duration // for which an unused file is kept
	records *Records
	queue   *Queue

	ByHash  map[unit.Hash]*File
	Lacking map[unit.Hash]map[unit.Name]bool // units whose file is missing or bad
	Unused  map[unit.Hash]time.Time          // since when
	parsed  Parsed                           // the last file that was parsed
	same    bundle.Alike                     // the last question to alike

	AnyNetworks bool // some file has, or had, NetworkSuffix in it
	AnyFloats   bool // the same for the word Address
	AnyRoutes   bool // the same for the word Route
	AnyQuorum   bool // some file has had the word Quorum
}

func newFiles(grace time.Duration, records *Records, queue *Queue) *Files {
	return &Files{
		grace: grace, records: records, queue: queue,
		ByHash: map[unit.Hash]*File{}, Lacking: map[unit.Hash]map[unit.Name]bool{}, Unused: map[unit.Hash]time.Time{},
	}
}

// File is one unit file. References may come before the file does.
type File struct {
	Modified   registry.Revision // 0: not there
	Refs       int               // units that need it kept, and texts that it comes with
	bundled    []unit.Hash       // what comes with it, while it is there
	ends       Ending            // how a unit that runs it ends; set when first asked
	pace       pace              // set when first asked
	networks   bool              // it is there, and has NetworkSuffix in it
	composed   bool              // it is there, and mentions unit.ComposeSection
	service    *composed.Service // set when first asked
	Floats     bool              // it is there, and has the word Address
	Routes     bool              // it is there, and has the word Route
	NoHandlers bool              // it is there, and has neither OnFailure= nor OnSuccess=

	MayHaveQuorum bool // it is there, and has the word Quorum
	// Same is what the file asks for each instance of the template SameOf, once
	// that is known, and no specifier makes it differ.
	Same   *Demands
	SameOf unit.Name
}

// Sources are a unit's files, as placement keeps them for the engine: first the
// one that its demands were read from, or noFile, then the others that it uses or
// could go back to.
type Sources string

const (
	noFile   = "-"
	FewFiles = 8 // lists up to this length stay on the stack
)

// Current is the file that the demands were read from.
func (s Sources) Current() unit.Hash {
	first, _, _ := strings.Cut(string(s), " ")
	if first == noFile {
		return ""
	}
	return unit.Hash(first)
}

// NewSources joins the file that a unit's demands were read from with its other files.
func NewSources(asked unit.Hash, files []unit.Hash) Sources {
	all := make([]string, 1, FewFiles)
	if all[0] = string(asked); asked == "" {
		all[0] = noFile
	}
	for _, h := range files {
		if !slices.Contains(all, string(h)) {
			all = append(all, string(h))
		}
	}
	return Sources(strings.Join(all, " "))
}

// AppendFiles appends what a unit uses, or could go back to.
func (u *Unit) AppendFiles(files []unit.Hash) []unit.Hash {
	add := func(h string) {
		if h != "" {
			files = append(files, unit.Hash(h))
		}
	}
	if u.Record != nil {
		add(u.Record.File)
		for _, v := range u.Record.History {
			add(v.File)
		}
		add(u.Record.Rollout.GetBefore().GetFile())
	}
	for _, a := range u.Assigned.All() {
		add(a.GetFile())
	}
	return files
}

// Refer counts a unit's files, by 1 or -1.
func (fs *Files) Refer(s Sources, by int) {
	for text := range strings.SplitSeq(string(s), " ") {
		if text != noFile && text != "" {
			fs.Count(unit.Hash(text), by)
		}
	}
}

func (fs *Files) entry(h unit.Hash) *File {
	f := fs.ByHash[h]
	if f == nil {
		f = &File{}
		fs.ByHash[h] = f
	}
	return f
}

// Count changes a file's references, and keeps the list of files nobody uses. The time
// since when is filled in by the next decision, which knows the time.
func (fs *Files) Count(h unit.Hash, by int) {
	f := fs.entry(h)
	f.Refs += by
	switch {
	case f.Modified == 0 && f.Refs == 0:
		delete(fs.ByHash, h)
		delete(fs.Unused, h)
	case f.Modified == 0 || f.Refs > 0:
		delete(fs.Unused, h)
	default:
		if _, ok := fs.Unused[h]; !ok {
			fs.Unused[h] = time.Time{}
		}
	}
}

// Apply takes a file or its deletion, and marks the units that waited for it.
func (fs *Files) Apply(h unit.Hash, e registry.Event) {
	f := fs.entry(h)
	f.Modified, f.Same, f.ends, f.pace = Modified(e), nil, unasked, paceUnasked
	f.NoHandlers = !e.Deleted && !bytes.Contains(e.Value, []byte("OnFailure")) && !bytes.Contains(e.Value, []byte("OnSuccess"))
	f.networks = !e.Deleted && bytes.Contains(e.Value, []byte(NetworkSuffix))
	f.composed, f.service = !e.Deleted && bytes.Contains(e.Value, []byte(unit.ComposeSection)), nil
	f.Floats = !e.Deleted && unit.MayHaveAddress(e.Value)
	f.Routes = !e.Deleted && unit.MayHaveRoute(e.Value)
	fs.AnyRoutes = fs.AnyRoutes || f.Routes
	f.MayHaveQuorum = !e.Deleted && bytes.Contains(e.Value, []byte("Quorum"))
	fs.AnyQuorum = fs.AnyQuorum || f.MayHaveQuorum
	fs.AnyFloats = fs.AnyFloats || f.Floats
	fs.AnyNetworks = fs.AnyNetworks || f.networks
	before := f.bundled // they are kept for as long as the text is
	f.bundled = bundle.Stored(e.Value)
	for _, other := range f.bundled {
		fs.Count(other, 1)
	}
	for _, other := range before {
		fs.Count(other, -1)
	}
	delete(fs.Unused, h) // written again: its time starts again
	fs.Count(h, 0)
	maps.Copy(fs.queue.Dirty, fs.Lacking[h])
	delete(fs.Lacking, h)
	if fs.parsed.Hash == h {
		fs.parsed = Parsed{}
	}
}

// Alike reports whether a unit can change from one text to the other without a restart.
func (fs *Files) Alike(a, b string) bool {
	return fs.same.Same(unit.Hash(a), unit.Hash(b), fs.records.Text)
}

// Collect deletes the files nobody has used for a while. The delay is for
// files that came just before the unit that uses them.
func (fs *Files) Collect(now time.Time) []Change {
	var changes []Change
	for _, h := range SortedKeys(fs.Unused) {
		since := fs.Unused[h]
		if since.IsZero() {
			fs.Unused[h] = now
			continue
		}
		if now.Sub(since) < fs.grace {
			continue
		}
		fs.Unused[h] = now // if this does not commit, the delay starts again
		c := Change{Note: "unit file collected", Reason: h.Short()}
		c.Delete(registry.FileKey(h), fs.ByHash[h].Modified)
		changes = append(changes, c)
	}
	return changes
}

// Deadline is when the next unused file is collected; zero: none is.
func (fs *Files) Deadline() (next time.Time) {
	for _, since := range fs.Unused {
		if !since.IsZero() {
			next = Earlier(next, since.Add(fs.grace))
		}
	}
	return next
}

// Pause ends the grace periods that a leader has begun.
func (fs *Files) Pause() {
	for h := range fs.Unused {
		fs.Unused[h] = time.Time{}
	}
}

// MentionsNetwork says whether a unit with this file may be on a network.
func (fs *Files) MentionsNetwork(h unit.Hash) bool {
	f := fs.ByHash[h]
	return f != nil && f.networks
}

// Has says whether the registry has a file.
func (fs *Files) Has(h unit.Hash) bool {
	f := fs.ByHash[h]
	return f != nil && f.Modified != 0
}

// NetworkSuffix is in the file or the name of every member of a network.
const NetworkSuffix = ".network"
