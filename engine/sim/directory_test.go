package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/unit"
)

// directory is the units of a set with their texts, instances included.
type directory map[unit.Name]string

const (
	globalKind = "glo"
	portKind   = "prt"
	template   = unit.Name(instanceKind + "@.service")

	// These words in a text make it a bad version. So does broken.
	slow    = "slow"    // a job takes longer than its time limit
	nowhere = "nowhere" // no machine takes it
)

// source is one file of a directory.
type source struct {
	kind      string
	number    int // in its name
	version   int
	flaw      string // empty: none
	instances int
	after     []int // the indexes of earlier sources
	absent    bool
	ready     bool // it reports its readiness, and leaves UpdateSettle= alone
}

func (s source) name() unit.Name {
	if s.kind == instanceKind {
		return template
	}
	return unit.Name(fmt.Sprintf("%s%d.service", s.kind, s.number))
}

// setKinds are the kinds of the set's files.
var setKinds = []string{"job", "job", "web", "web", instanceKind, globalKind, dataKind, portKind}

// inSet reports whether releases change a unit, rather than commands.
func (w *world) inSet(u unit.Name) bool {
	return w.project != nil || w.shop != nil && slices.Contains(setKinds, kindOf(u))
}

func (w *world) namesInSet() []unit.Name {
	return slices.DeleteFunc(slices.Clone(w.names), func(u unit.Name) bool { return !w.inSet(u) })
}

func (w *world) namesOutsideSet() []unit.Name {
	return slices.DeleteFunc(slices.Clone(w.names), w.inSet)
}

// newSources returns files in a random order, of which each may come after earlier ones.
func newSources(r dice) []source {
	kinds := slices.Clone(setKinds)
	r.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	all := make([]source, len(kinds))
	for i, kind := range kinds {
		all[i] = source{kind: kind, number: 10 * (i + 1), instances: 3, absent: i > 0 && r.sometimes(3)}
		for earlier := range i {
			if r.sometimes(4) {
				all[i].after = append(all[i].after, earlier)
			}
		}
	}
	return all
}

// edited returns the sources after some edits. Earlier flaws are usually repaired.
func edited(r dice, sources []source) []source {
	next := slices.Clone(sources)
	for i := range next {
		s := &next[i]
		if !r.sometimes(5) {
			s.flaw = ""
		}
		switch r.IntN(8) {
		case 0, 1, 2:
			s.version = r.IntN(1000)
		case 3:
			s.absent = i > 0 && !s.absent
		case 4, 5:
			s.number, s.instances = s.number/10*10+r.IntN(3), 3+r.IntN(3)
			s.version += r.IntN(2)
		}
	}
	if s := &next[r.IntN(len(next))]; r.sometimes(2) {
		if s.flaw = pick(r, "broken", "broken", nowhere, slow); s.flaw == slow && s.kind != "job" {
			s.flaw = "broken"
		}
	}
	return next
}

// text returns the file of a source.
func (s source) text(all []source) string {
	var after []string
	for _, i := range s.after {
		if other := all[i]; !other.absent {
			after = append(after, strings.Replace(string(other.name()), "@", "@1", 1))
		}
	}
	service, options := "ExecStart=/bin/serve", "UpdateSettle=2s\n"
	if s.ready {
		service, options = "Type=notify\n"+service, ""
	}
	switch s.kind {
	case "job":
		service = "Type=oneshot\nExecStart=/bin/work"
	case instanceKind:
		options += fmt.Sprintf("Instances=%d\nMinAvailable=%d\n", s.instances, minAvailable)
	case globalKind:
		options += "Global=yes\n"
	case dataKind:
		service = "ExecStart=/usr/bin/nsrun run -v " + volumeName + ":/data db"
	case portKind:
		service, options = "ExecStart=/usr/bin/nsrun run -p 80:80 proxy", options+"MachineID=m3\n"
	}
	if s.flaw == nowhere {
		options += "MachineMetadata=disk=nvme\n"
	}
	return fmt.Sprintf("[Unit]\nAfter=%s\n[Service]\n%s v%d %s\n[X-Cluster]\n%s", strings.Join(after, " "), service, s.version, s.flaw, options)
}

// directoryOf returns the units that apply makes of the sources.
func directoryOf(sources []source) directory {
	var files []deploy.File
	for _, s := range sources {
		if !s.absent {
			files = append(files, deploy.NewFile(s.name(), string(s.name()), []byte(s.text(sources))))
		}
	}
	files, err := deploy.WithInstances(files)
	if err != nil {
		panic(err)
	}
	d := directory{}
	for _, f := range files {
		d[f.Name] = string(f.Bytes)
	}
	return d
}

func (d directory) names() []unit.Name { return slices.Sorted(maps.Keys(d)) }

// after returns the units that one comes after.
func (d directory) after(u unit.Name) (earlier []unit.Name) {
	_, rest, _ := strings.Cut(d[u], "After=")
	line, _, _ := strings.Cut(rest, "\n")
	for name := range strings.FieldsSeq(line) {
		earlier = append(earlier, unit.Name(name))
	}
	return earlier
}

// isAwaited reports whether a unit is a job that another one comes after.
func (d directory) isAwaited(u unit.Name) bool {
	return kindOf(u) == "job" && slices.ContainsFunc(d.names(), func(other unit.Name) bool { return slices.Contains(d.after(other), u) })
}

// flawOf returns the word that makes a text a bad version; empty: it is a good one.
func flawOf(text string) string {
	for _, flaw := range []string{"broken", slow, nowhere} {
		if strings.Contains(text, flaw) {
			return flaw
		}
	}
	return ""
}

// isExclusive reports whether the units of this one's kind all need one volume, or one port.
func isExclusive(u unit.Name) bool { return kindOf(u) == dataKind || kindOf(u) == portKind }

func (d directory) String() string {
	var all []string
	for _, u := range d.names() {
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s=%.4s%v %s", u, unit.HashOf([]byte(d[u])), d.after(u), flawOf(d[u]))))
	}
	return strings.NewReplacer(".service", "", "[]", "").Replace(strings.Join(all, ", "))
}
