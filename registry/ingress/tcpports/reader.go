package tcpports

import (
	"bytes"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/ingress/route"
	"github.com/clusterd/clusterd/unit/ingress/routeports"
)

// Unit is the ports of one unit.
type Unit struct {
	Name   unit.Name
	Routes []uint16    // of its TCP routes
	Own    []unit.Port // that it needs on the machine where it runs

	rules        []route.Rule
	machineID    string
	requirements []unit.Requirement
}

// Reader reads the ports of units, and parses a text once for all instances if it can. Make it with NewReader.
type Reader struct {
	text  func(unit.Hash) []byte
	known map[unit.Hash]Unit
}

// NewReader returns a reader of the texts that a function returns.
func NewReader(text func(unit.Hash) []byte) Reader { return Reader{text, map[unit.Hash]Unit{}} }

// Of reads one unit. A text that is missing or wrong has no ports, since no machine runs it.
func (r Reader) Of(name unit.Name, file unit.Hash) Unit {
	u, isKnown := r.known[file]
	if !isKnown {
		text := r.text(file)
		mayHavePorts := exposure.MayPublish(text) || unit.MayHaveFrontend(text) || name.Type() == "socket"
		if mayHavePorts {
			u = parse(name, text)
		}
		if !mayHavePorts || !mayDifferByInstance(text) {
			r.known[file] = u
		}
	}
	u.Name = name
	return u
}

// mayDifferByInstance looks for a specifier outside of descriptions, where most are.
func mayDifferByInstance(text []byte) bool {
	for line := range bytes.Lines(text) {
		if bytes.Contains(line, []byte("%")) && !bytes.HasPrefix(line, []byte("Description=")) {
			return true
		}
	}
	return false
}

func parse(name unit.Name, text []byte) Unit {
	loaded, err := container.Load(name, text)
	if err != nil {
		return Unit{}
	}
	o, err := loaded.File.Options(name)
	if err != nil {
		return Unit{}
	}
	return Unit{
		Routes: o.Routing().TCPPorts(),
		Own:    slices.Concat(loaded.File.Ports(name), routeports.Of(loaded.File, name, &o).Ports),
		rules:  o.Routing().Rules, machineID: o.MachineID, requirements: o.Requirements,
	}
}

// Stored returns the registry's units that have ports, except those that skips accepts. It decodes the
// record of every unit.
func (r Reader) Stored(view registry.View, skips func(unit.Name) bool) (all []Unit) {
	for name, rec := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
		record, err := registry.Decode[registry.Unit](rec)
		if err != nil || record.Target == registry.Target_GONE || skips(name) {
			continue
		}
		if u := r.Of(name, unit.Hash(record.File)); len(u.Routes)+len(u.Own) > 0 {
			all = append(all, u)
		}
	}
	return all
}
