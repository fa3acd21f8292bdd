package shortnames

import (
	"bytes"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/netstatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// Census has the services of all sets. Units without a set are under the empty name.
type Census map[string]services

// services are those of one set, by their names without its prefix. One instance stands for all.
type services map[string]member

// member is a service. Its text is parsed only when needed.
type member struct {
	name     unit.Name
	text     []byte
	program  func() string
	networks func() map[string][]string
}

// TakeCensus reads the stored units, and those that a release is about to create.
func TakeCensus(view registry.View) Census {
	c, last := Census{}, ""
	for name, rec := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
		if !isService(name) || name.Prefix() == last {
			continue
		}
		u, err := registry.Decode[registry.Unit](rec)
		if err == nil && u.GetTarget() != registry.Target_GONE && !u.GetOneOff() {
			c.add(u.GetSet(), name, view.File(unit.Hash(u.GetFile())))
			last = name.Prefix()
		}
	}
	for r := range status.UnderRelease(view) {
		c.add(r.Set, r.Name, view.File(r.File))
	}
	return c
}

func isService(name unit.Name) bool { return name.Type() == "service" && !name.IsTemplate() }

func (c Census) add(set string, name unit.Name, text []byte) {
	short := strings.TrimPrefix(strings.ToLower(name.Prefix()), scope.Name(set, ""))
	if _, seen := c[set][short]; seen || !isService(name) || isResource(text) {
		return
	}
	if c[set] == nil {
		c[set] = services{}
	}
	c[set][short] = member{name: name, text: text,
		program:  sync.OnceValue(func() string { return programOf(name, text) }),
		networks: sync.OnceValue(func() map[string][]string { return netstatus.NetworkNames(name, text) }),
	}
}

// after returns the census as a release leaves it.
func (c Census) after(r Release) Census {
	next := maps.Clone(c)
	delete(next, r.Set)
	for _, name := range slices.Sorted(maps.Keys(r.Units)) {
		next.add(r.Set, name, r.Units[name])
	}
	return next
}

// programOf returns a service's image without its version, or its executable.
func programOf(name unit.Name, text []byte) string {
	loaded, err := container.Load(name, text)
	if err != nil {
		return string(name) // it doesn't run
	}
	if image, err := run.ParseImage(loaded.File.MainImage(name)); err == nil {
		return image.Registry + "/" + image.Repository
	}
	command, _ := loaded.File.Last("Service", "ExecStart")
	executable, _, _ := strings.Cut(command.Text, " ")
	for _, f := range bundle.Programs(text) { // its directory differs in each version
		executable = strings.Replace(executable, f.Root(), ".", 1)
	}
	return executable
}

// networks returns the names of the services on each network that has names.
func (s services) networks() map[string][]string {
	all := map[string][]string{}
	for _, m := range s {
		for network, aliases := range m.networks() {
			all[network] = append(all[network], aliases...)
		}
	}
	delete(all, "bridge")
	return all
}

// aliasesOn returns the names of the services on one network.
func (s services) aliasesOn(network string) (aliases []string) {
	stem := []byte(strings.TrimPrefix(network, "systemd-"))
	for _, m := range s {
		if bytes.Contains(bytes.ToLower(m.text), stem) {
			aliases = append(aliases, m.networks()[network]...)
		}
	}
	return aliases
}

// kinship says what another set is to a copy. Nothing records which directory a set came from.
type kinship int

const (
	unrelated kinship = iota
	similar           // it may be the original, or another application that also has a redis
	original
)

func (c Census) kinship(set, other string) kinship {
	namesakes, twins := 0, 0
	for short, own := range c[set] {
		if theirs, ok := c[other][short]; ok {
			namesakes++
			if own.program() == theirs.program() {
				twins++
			}
		}
	}
	isNamedAfter := other != "" && strings.HasPrefix(set, scope.Name(other, ""))
	switch {
	case namesakes == 0 && isNamedAfter:
		return similar
	case namesakes == 0 || set == other:
		return unrelated
	case other == "": // these units don't belong together
		return similar
	case twins == len(c[set]) || isNamedAfter:
		return original
	}
	return similar
}

// OfOriginals returns the sorted short names by which a copy would reach the set that it is a copy of.
func (c Census) OfOriginals(set string) []string { return c.namesOf(set, original) }

// namesOf returns the sorted short names that a copy sees of sets with some kinship.
func (c Census) namesOf(set string, k kinship) (all []string) {
	for other, theirs := range c {
		if c.kinship(set, other) != k {
			continue
		}
		var names []string
		for _, m := range theirs {
			names = append(names, InCluster(m.name, m.text)...)
		}
		for network := range c[set].networks() {
			names = append(names, theirs.aliasesOn(network)...)
		}
		for _, name := range names {
			_, isFull := scope.ShortObject(other, name)
			if !isFull && unit.IsLabel(name) {
				all = append(all, name)
			}
		}
	}
	return sorted(all)
}

func sorted(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
