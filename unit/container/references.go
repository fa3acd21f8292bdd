package container

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// A Quadlet file can name a pod, a network, a volume or a container in two ways: by its file, as in
// Pod=kit.pod, or by the name that it has on a machine. Only the first makes the units depend on each other,
// and so brings them to one machine in the right order. Among the files of one command, the second is
// turned into the first.

// Siblings has the Quadlet files of one command, by what they make.
type Siblings map[made]string

// made is a pod, a network, a volume or a container on a machine.
type made struct {
	section string // of the file that makes it
	name    string
}

// Add notes what a file makes. It ignores templates, and files that are not Quadlet files.
func (s Siblings) Add(name unit.Name, f *unit.File) {
	k, ok := kindOf(f)
	if !ok || name.IsTemplate() {
		return
	}
	written := k.defaultName(name)
	if v, ok := f.Last(k.Section, k.Section+"Name"); ok {
		written = bare(v.Text)
	}
	if expanded, err := name.Expand(written); err == nil {
		s[made{k.Section, expanded}] = k.fileName(name)
	}
	// A pod can only come from a file, so Pod=kit has no other meaning than kit.pod.
	short := made{k.Section, strings.TrimSuffix(k.fileName(name), k.Suffix())}
	if _, isTaken := s[short]; k.Section == "Pod" && !isTaken {
		s[short] = k.fileName(name)
	}
}

// Tie returns a unit's text with the files of its siblings in place of their names. A name stays if the
// unit already depends on the file's unit.
func (s Siblings) Tie(name unit.Name, f *unit.File) []byte {
	if k, ok := kindOf(f); !ok || k.Section != Section && k.Section != "Pod" {
		return f.Bytes()
	}
	fileOf := func(section, written string) string {
		file, found := s[made{section, written}]
		service, _ := ServiceName(file)
		if !found || service == name || dependsOn(name, f, service) {
			return written
		}
		return file
	}
	return Rewrite(f.Bytes(), func(setting Setting) string {
		if setting.Section != Section && setting.Section != "Pod" {
			return setting.Value
		}
		if setting.Key == "Mount" {
			return ChangeWords(setting.Value, func(words []string) {
				for i, word := range words {
					words[i] = tieMount(word, fileOf)
				}
			})
		}
		return ChangeBare(setting.Value, func(value string) string { return tieValue(setting.Key, value, fileOf) })
	})
}

// dependsOn says whether a unit's start also starts another.
func dependsOn(name unit.Name, f *unit.File, other unit.Name) bool {
	loaded, err := Load(name, f.Bytes())
	return err == nil && slices.ContainsFunc(loaded.File.Dependencies(name), func(d unit.Dependency) bool {
		return d.Unit == other && slices.Contains([]string{"Requires", "BindsTo", "Wants"}, d.Kind)
	})
}

func tieValue(key, value string, fileOf func(section, name string) string) string {
	first, rest, hasMore := strings.Cut(value, ":")
	switch {
	case key == "Pod":
		return fileOf(key, value)
	case key == "Network" && first == "container":
		if file := fileOf(Section, rest); file != rest {
			return file
		}
	case key == "Network" && slices.Contains([]string{"bridge", "host", "none", "ns"}, first):
	case key == "Network", key == "Volume" && hasMore:
		return fileOf(key, first) + value[len(first):]
	}
	return value
}

// tieMount is tieValue for a word of Mount=.
func tieMount(word string, fileOf func(section, name string) string) string {
	options := strings.Split(word, ",")
	for i, option := range options {
		switch key, value, _ := strings.Cut(option, "="); {
		case key == "type" && value != "volume":
			return word
		case key == "source" || key == "src":
			options[i] = key + "=" + fileOf("Volume", value)
		}
	}
	return strings.Join(options, ",")
}
