package apply

import (
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/strict"
	"github.com/clusterd/clusterd/unit"
)

// checkStrictPorts refuses, in a strict cluster, a port that is newly published without an address.
// A port that the unit has now, or gets back by a rollback, is not new.
func (c *changeSet) checkStrictPorts(view registry.View, steps []step) error {
	if !registry.IsStrict(view) || c.restoresRelease {
		return nil
	}
	rollsBack := map[unit.Name]bool{}
	for _, change := range c.Changes {
		rollsBack[change.Name] = change.Version != 0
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
		if file == before || rollsBack[s.name] || isFileOfTemplate(view, s.name, file) {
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

// isFileOfTemplate reports whether an instance takes the text that its template has already, as in a restart.
func isFileOfTemplate(view registry.View, name unit.Name, file unit.Hash) bool {
	template, isInstance := name.Template()
	return isInstance && file == fileBefore(view, template)
}

func unaddressedPortError(name unit.Name, port string) error {
	return api.Refused("%s: publishes %s for everybody who reaches its machine, past any firewall, and the cluster is strict; "+
		"members of its overlay network and the ingress need no published port; otherwise write an address before both ports: "+
		"127.0.0.1:PORT:PORT for the machine, or 0.0.0.0:PORT:PORT for everybody", name, port)
}
