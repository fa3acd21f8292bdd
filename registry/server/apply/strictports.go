package apply

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/strict"
	"github.com/clusterd/clusterd/unit"
)

// checkStrictPorts refuses, in a strict cluster, a port that is newly published without an address.
// A port that the unit has now, or had in a kept version, is not new: updates and rollbacks go on working.
func (c *changeSet) checkStrictPorts(view registry.View, steps []step) error {
	if !registry.IsStrict(view) {
		return nil
	}
	known := map[claimedFile][]string{}
	portsOf := func(name unit.Name, file unit.Hash) []string {
		key := claimedFile{name.Prefix(), file}
		if _, isKnown := known[key]; !isKnown && file != "" {
			known[key] = strict.UnaddressedPorts(name, c.text(view, file))
		}
		return known[key]
	}
	for _, s := range steps {
		file := fileInForce(s.record)
		before := fileBefore(view, s.name)
		if file == before || hadFile(view, s.name, file) {
			continue
		}
		for _, port := range portsOf(s.name, file) {
			if !slices.Contains(portsOf(s.name, before), port) {
				return unaddressedPortError(s.name, port)
			}
		}
	}
	return nil
}

// hadFile reports whether a file is that of a kept version of a unit, or of its template.
func hadFile(view registry.View, name unit.Name, file unit.Hash) bool {
	isIt := func(v *registry.UnitVersion) bool { return unit.Hash(v.GetFile()) == file }
	if slices.ContainsFunc(registry.Lookup[registry.Unit](view, registry.UnitKey(name)).GetHistory(), isIt) {
		return true
	}
	template, isInstance := name.Template()
	return isInstance && template != name && hadFile(view, template, file)
}

func unaddressedPortError(name unit.Name, port string) error {
	return api.Refused("%s: publishes %s for everybody who reaches its machine, past any firewall, and the cluster is strict; "+
		"members of its overlay network and the ingress need no published port; otherwise write an address before both ports: "+
		"127.0.0.1:PORT:PORT for the machine, or 0.0.0.0:PORT:PORT for everybody", name, port)
}
