package network

import (
	"bytes"
	"iter"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/engine/state"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
)

// members reads from unit files which overlay networks there are, and which names are on them.
// Until there is such a network, it only notes the units that may be members, and parses nothing.
type members struct {
	records *state.Records
	files   *state.Files
	changed map[unit.Network]bool      // it adds the networks whose units have changed
	renamed func(unit.Network, string) // a name got its first member, or lost its last

	overlays map[unit.Network]unit.Overlay
	unknown  map[unit.Network]bool           // their unit's record or file can't be read
	unread   map[unit.Name]bool              // units that changed, and are or may be members
	of       map[unit.Name]membership        // by member
	names    map[unit.Network]map[string]int // how many members have each name
	parsed   state.Parsed                    // the last file that was read
	parsedAs unit.Name                       // for which template, or unit
}

// membership is a unit's names on networks of any driver, and the files that they were read from.
type membership struct {
	files []unit.Hash
	names []networkName
}

type networkName struct {
	network unit.Network
	name    string
}

func newMembers(records *state.Records, files *state.Files, changed map[unit.Network]bool, renamed func(unit.Network, string)) *members {
	return &members{
		records: records, files: files, changed: changed, renamed: renamed,
		overlays: map[unit.Network]unit.Overlay{}, unknown: map[unit.Network]bool{}, unread: map[unit.Name]bool{},
		of: map[unit.Name]membership{}, names: map[unit.Network]map[string]int{},
	}
}

// note is called for each unit that is loaded or synced.
func (ms *members) note(u *state.Unit, _ *placement.Unit) {
	if n, ok := u.Name.Network(); ok {
		ms.define(n, u)
	}
	_, member := ms.of[u.Name]
	if member || ms.mayBeMember(u) {
		ms.unread[u.Name] = true
	} else {
		delete(ms.unread, u.Name)
	}
}

// mayBeMember also looks at earlier files: a unit that is loaded comes without its assignments.
func (ms *members) mayBeMember(u *state.Unit) bool {
	return u.Record != nil && !u.Name.IsTemplate() && (strings.Contains(string(u.Name), state.NetworkSuffix) ||
		ms.files.AnyNetworks && slices.ContainsFunc(u.AppendFiles(make([]unit.Hash, 0, state.FewFiles)), ms.files.MentionsNetwork))
}

// define reads a network's unit. Its assignments may have changed, too.
func (ms *members) define(n unit.Network, u *state.Unit) {
	_, was := ms.overlays[n]
	delete(ms.overlays, n)
	exists := u.Modified != 0 && !isGone(u)
	src := ms.records.Text(unit.Hash(u.Record.GetFile()))
	state.SetMember(ms.unknown, n, exists && src == nil)
	switch {
	case ms.unknown[n] && u.Record != nil:
		state.SetInner(ms.files.Lacking, unit.Hash(u.Record.File), u.Name, true)
	case exists && bytes.Contains(src, []byte("overlay")):
		if f, err := unit.Parse(string(u.Name), src); err == nil {
			if overlay, is := f.Overlay(); is {
				ms.overlays[n] = overlay
			}
		}
	}
	_, is := ms.overlays[n]
	if _, recorded := ms.records.Get(registry.NetworkKey(n)); was || is || recorded {
		ms.changed[n] = true
	}
}

// sync reads the units that changed.
func (ms *members) sync() {
	if len(ms.overlays) == 0 || len(ms.unread) == 0 {
		return
	}
	for _, name := range state.SortedKeys(ms.unread) { // the instances of a template follow each other
		ms.read(ms.records.Unit(name))
	}
	ms.unread = state.Emptied(ms.unread)
}

// read counts a unit's names: those in its file, and in the files that machines still run.
func (ms *members) read(u *state.Unit) {
	if u.Record == nil && u.Modified != 0 { // it can't be read, and keeps its names
		return
	}
	before, now := ms.of[u.Name], membership{files: filesInUse(u)}
	if len(now.files) > 0 && slices.Equal(before.files, now.files) {
		return
	}
	for _, h := range now.files {
		now.names = append(now.names, ms.namesIn(u.Name, h)...)
	}
	ms.count(now.names, 1)
	ms.count(before.names, -1)
	now.files = slices.DeleteFunc(now.files, func(h unit.Hash) bool { return !ms.files.Has(h) }) // to be read again
	if ms.of[u.Name] = now; len(now.names) == 0 && len(now.files) == 0 {
		delete(ms.of, u.Name)
	}
}

// isGone says that a unit is destroyed, and that its machines were told. Until then it serves the
// units that stop before it.
func isGone(u *state.Unit) bool {
	if u.Record.GetTarget() != registry.Target_GONE {
		return false
	}
	for _, a := range u.Assigned.All() {
		if a.Live() {
			return false
		}
	}
	return true
}

// filesInUse are a unit's file and those that it is assigned with, sorted.
func filesInUse(u *state.Unit) []unit.Hash {
	if u.Record == nil || isGone(u) {
		return nil
	}
	files := []unit.Hash{unit.Hash(u.Record.File)}
	for _, a := range u.Assigned.All() {
		if h := unit.Hash(a.GetFile()); h != "" && !slices.Contains(files, h) {
			files = append(files, h)
		}
	}
	slices.Sort(files)
	return files
}

func (ms *members) namesIn(name unit.Name, h unit.Hash) (names []networkName) {
	src := ms.records.Text(h)
	if src == nil {
		state.SetInner(ms.files.Lacking, h, name, true)
		return nil
	}
	family, isInstance := name.Template()
	if !isInstance {
		family = name
	}
	if ms.parsed.Hash != h || ms.parsedAs != family || ms.parsed.Specific {
		ms.parsed, ms.parsedAs = state.Parse(name, src), family
		ms.parsed.Hash = h
	}
	if ms.parsed.Runs == nil {
		return nil
	}
	for network, all := range ms.parsed.Runs.Memberships(name) {
		for _, s := range all {
			if registry.IsServiceName(s.Name) && network.Service() != name { // a network's unit names it, too
				names = append(names, networkName{network, s.Name})
			}
		}
	}
	return names
}

func (ms *members) count(names []networkName, by int) {
	for _, n := range names {
		before := ms.names[n.network][n.name]
		state.SetInner(ms.names, n.network, n.name, before+by)
		if before+by == 0 {
			state.DeleteInner(ms.names, n.network, n.name)
		}
		if _, is := ms.overlays[n.network]; is && (before == 0 || before+by == 0) {
			ms.renamed(n.network, n.name)
		}
	}
}

// namesOn returns the names among some that are on a network, as a set that the caller owns.
func (ms *members) namesOn(n unit.Network, some iter.Seq[string]) map[string]bool {
	names := map[string]bool{}
	for name := range some {
		state.SetMember(names, name, ms.names[n][name] > 0)
	}
	return names
}
