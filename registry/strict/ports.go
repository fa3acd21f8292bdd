package strict

import (
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/phrase"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// AllPorts stands for --publish-all among the results of [UnaddressedPorts].
const AllPorts = "all exposed ports"

// UnaddressedPorts returns the ports that a unit's text publishes without an address, as they are
// written. Such a port is open to everybody who reaches the machine, although nobody has asked for that.
func UnaddressedPorts(name unit.Name, text []byte) (ports []string) {
	loaded, err := container.Load(name, text)
	if err != nil { // no machine gets such a text
		return nil
	}
	for _, written := range loaded.File.RunFlags("publish") {
		if !hasAddress(written) {
			ports = append(ports, written)
		}
	}
	for _, written := range loaded.File.RunFlags("publish-all") {
		if isOn, _ := run.ParseBool(written); isOn || written == "" {
			return append(ports, AllPorts)
		}
	}
	return ports
}

// hasAddress goes by the colons of ADDRESS:PORT:PORT, because a variable may stand for any part.
func hasAddress(written string) bool {
	return strings.Count(written, ":") >= 2 && !strings.HasPrefix(written, ":")
}

func portFindings(p *status.Snapshot) (findings []string) {
	seen := map[string]bool{} // the instances of a template share a file
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		u, _ := registry.Decode[registry.Unit](rec) // status names a record that can't be read
		key := u.GetFile() + name.Prefix()
		if u.GetTarget() == registry.Target_GONE || seen[key] {
			continue
		}
		seen[key] = true
		if ports := UnaddressedPorts(name, p.View.File(unit.Hash(u.GetFile()))); len(ports) > 0 {
			findings = append(findings, fmt.Sprintf("%s publishes %s for everybody; that stays so, also through updates", name, phrase.SomeOf(ports)))
		}
	}
	return findings
}
