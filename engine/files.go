package engine

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
)

// files counts the references to unit files, collects the unused ones, and answers
// questions about their contents.
type files struct {
	grace   time.Duration // for which an unused file is kept
	records *records
	queue   *queue

	byHash  map[unit.Hash]*fileEntry
	lacking map[unit.Hash]map[unit.Name]bool // units whose file is missing or bad
	unused  map[unit.Hash]time.Time          // since when
	parsed  parsed                           // the last file that was parsed
	same    bundle.Alike                     // the last question to alike

	anyNetworks bool // some file has, or had, networkSuffix in it
	anyFloats   bool // the same for the word Address
}

func newFiles(grace time.Duration, records *records, queue *queue) *files {
	return &files{
		grace: grace, records: records, queue: queue,
		byHash: map[unit.Hash]*fileEntry{}, lacking: map[unit.Hash]map[unit.Name]bool{}, unused: map[unit.Hash]time.Time{},
	}
}

// fileEntry is one unit file. References may come before the file does.
type fileEntry struct {
	modified   registry.Revision // 0: not there
	refs       int               // units that need it kept, and texts that it comes with
	bundled    []unit.Hash       // what comes with it, while it is there
	ends       ending            // how a unit that runs it ends; set when first asked
	networks   bool              // it is there, and has networkSuffix in it
	floats     bool              // it is there, and has the word Address
	noHandlers bool              // it is there, and has neither OnFailure= nor OnSuccess=
	// same is what the file asks for each instance of the template sameOf, once
	// that is known, and no specifier makes it differ.
	same   *demands
	sameOf unit.Name
}

// sources are a unit's files, as placement keeps them for the engine: first the
// one that its demands were read from, or noFile, then the others that it uses or
// could go back to.
type sources string

const (
	noFile   = "-"
	fewFiles = 8 // lists up to this length stay on the stack
)

// current is the file that the demands were read from.
func (s sources) current() unit.Hash {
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

// refer counts a unit's files, by 1 or -1.
func (fs *files) refer(s sources, by int) {
	for text := range strings.SplitSeq(string(s), " ") {
		if text != noFile && text != "" {
			fs.count(unit.Hash(text), by)
		}
	}
}

func (fs *files) entry(h unit.Hash) *fileEntry {
	f := fs.byHash[h]
	if f == nil {
		f = &fileEntry{}
		fs.byHash[h] = f
	}
	return f
}

// count changes a file's references, and keeps the list of files nobody uses. The time
// since when is filled in by the next decision, which knows the time.
func (fs *files) count(h unit.Hash, by int) {
	f := fs.entry(h)
	f.refs += by
	switch {
	case f.modified == 0 && f.refs == 0:
		delete(fs.byHash, h)
		delete(fs.unused, h)
	case f.modified == 0 || f.refs > 0:
		delete(fs.unused, h)
	default:
		if _, ok := fs.unused[h]; !ok {
			fs.unused[h] = time.Time{}
		}
	}
}

func (fs *files) apply(h unit.Hash, e registry.Event) {
	f := fs.entry(h)
	f.modified, f.same, f.ends = modified(e), nil, unasked
	f.noHandlers = !e.Deleted && !bytes.Contains(e.Value, []byte("OnFailure")) && !bytes.Contains(e.Value, []byte("OnSuccess"))
	f.networks = !e.Deleted && bytes.Contains(e.Value, []byte(networkSuffix))
	f.floats = !e.Deleted && unit.MayHaveAddress(e.Value)
	fs.anyFloats = fs.anyFloats || f.floats
	fs.anyNetworks = fs.anyNetworks || f.networks
	before := f.bundled // they are kept for as long as the text is
	f.bundled = bundle.Stored(e.Value)
	for _, other := range f.bundled {
		fs.count(other, 1)
	}
	for _, other := range before {
		fs.count(other, -1)
	}
	delete(fs.unused, h) // written again: its time starts again
	fs.count(h, 0)
	maps.Copy(fs.queue.dirty, fs.lacking[h])
	delete(fs.lacking, h)
	if fs.parsed.hash == h {
		fs.parsed = parsed{}
	}
}

// alike reports whether a unit can change from one text to the other without a restart.
func (fs *files) alike(a, b string) bool {
	return fs.same.Same(unit.Hash(a), unit.Hash(b), fs.records.text)
}

// collect deletes the files nobody has used for a while. The delay is for
// files that came just before the unit that uses them.
func (fs *files) collect(now time.Time) []change {
	var changes []change
	for _, h := range sortedKeys(fs.unused) {
		since := fs.unused[h]
		if since.IsZero() {
			fs.unused[h] = now
			continue
		}
		if now.Sub(since) < fs.grace {
			continue
		}
		fs.unused[h] = now // if this does not commit, the delay starts again
		c := change{note: "unit file collected", reason: h.Short()}
		c.delete(registry.FileKey(h), fs.byHash[h].modified)
		changes = append(changes, c)
	}
	return changes
}

// deadline is when the next unused file is collected; zero: none is.
func (fs *files) deadline() (next time.Time) {
	for _, since := range fs.unused {
		if !since.IsZero() {
			next = earlier(next, since.Add(fs.grace))
		}
	}
	return next
}

// pause ends the grace periods that a leader has begun.
func (fs *files) pause() {
	for h := range fs.unused {
		fs.unused[h] = time.Time{}
	}
}

// mentionsNetwork says whether a unit with this file may be on a network.
func (fs *files) mentionsNetwork(h unit.Hash) bool {
	f := fs.byHash[h]
	return f != nil && f.networks
}

// has says whether the registry has a file.
func (fs *files) has(h unit.Hash) bool {
	f := fs.byHash[h]
	return f != nil && f.modified != 0
}
