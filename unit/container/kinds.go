package container

import (
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// kind is a kind of Quadlet file: what a file of that name, and with that section,
// is for.
type kind struct {
	unit.Quadlet
	keys   func() map[string]key
	render func(*renderer) // adds what is to run
	why    string          // not supported here: what to do instead
}

// kinds are all that podman knows, in the order of [unit.Quadlets].
func kinds() []kind {
	all := []kind{
		{keys: keys, render: (*renderer).container},
		{keys: volumeKeys, render: (*renderer).volumeUnit},
		{keys: networkKeys, render: (*renderer).networkUnit},
		{keys: podKeys, render: (*renderer).podUnit},
		{keys: imageKeys, render: (*renderer).imageUnit},
		{why: "use clusterctl apply with a directory that has a .build file of that name: it builds the image on your computer, and pushes it"},
		{why: "write a .container file for each container of the YAML file, and a .pod file for those that share a network"},
	}
	for i, q := range unit.Quadlets {
		all[i].Quadlet = q
	}
	return all
}

// kindOf is the kind of a unit file by its section; the first, if there are several.
func kindOf(f *unit.File) (kind, bool) {
	for _, section := range f.Sections() {
		for _, k := range kinds() {
			if k.Section == section {
				return k, true
			}
		}
	}
	return kind{}, false
}

// kindOfName is the kind of a file by its name.
func kindOfName(file string) (kind, bool) {
	for _, k := range kinds() {
		if _, ok := k.Service(file); ok {
			return k, true
		}
	}
	return kind{}, false
}

// Has says whether a unit file is one that Render is for.
func Has(f *unit.File) bool {
	_, ok := kindOf(f)
	return ok
}

// IsQuadlet says whether a file's name is that of a Quadlet file, such as
// web.container or pgdata.volume.
func IsQuadlet(file string) bool {
	_, ok := kindOfName(file)
	return ok
}

// ServiceName is the name of the unit that a Quadlet file makes: web.container
// makes web.service, pgdata.volume pgdata-volume.service. It is false for a name
// with another suffix.
func ServiceName(file string) (unit.Name, bool) {
	service, ok := serviceOf(file)
	if !ok {
		return "", false
	}
	name, err := unit.ParseName(service)
	return name, err == nil
}

// serviceOf is ServiceName for names with specifiers in them, too.
func serviceOf(file string) (string, bool) {
	k, ok := kindOfName(file)
	if !ok {
		return "", false
	}
	return k.Service(file)
}

// fileName is the name of the Quadlet file that makes a unit, by which its siblings
// refer to it.
func (k kind) fileName(u unit.Name) string {
	stem := strings.TrimSuffix(string(u), ".service")
	prefix, instance, template := strings.Cut(stem, "@")
	stem = strings.TrimSuffix(prefix, k.Ending)
	if template {
		stem += "@" + instance
	}
	return stem + k.Suffix()
}

// defaultName is podman's default name for what a file of that kind makes. It is a
// specifier if that gives a name that nsrun accepts.
func (k kind) defaultName(u unit.Name) string {
	file := strings.TrimSuffix(k.fileName(u), k.Suffix())
	name, specifier := "systemd-"+file, "systemd-%N"
	if prefix, instance, ok := strings.Cut(file, "@"); ok {
		name, specifier = "systemd-"+prefix+"_"+instance, "systemd-%p_%i"
	}
	clean := strings.Map(func(c rune) rune {
		if nameRune(c) {
			return c
		}
		return '_'
	}, name)
	clean = clean[:min(len(clean), nameMax)]
	if clean == name && k.Ending == "" {
		return specifier
	}
	return clean
}

const nameMax = 200 // bytes of a container's name

func nameRune(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.ContainsRune("_.-", c)
}

// translated is a setting of the user's as systemd takes it; false when it is
// unchanged. Names of Quadlet files become those of units, and docker's word for a
// restart becomes systemd's.
func (l line) translated() (setting string, ok bool) {
	switch key := l.key(); {
	case l.section == "Service" && key == "Restart" && l.value() == "unless-stopped":
		return "Restart=always", true
	case l.section == "Unit" && unit.NamesUnits(key):
		words := strings.Fields(l.value())
		for i, w := range words {
			if service, isFile := serviceOf(w); isFile {
				words[i], ok = service, true
			}
		}
		return key + "=" + strings.Join(words, " "), ok
	}
	return "", false
}
