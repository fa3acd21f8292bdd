package apply

import (
	"errors"
	"fmt"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// closeByDefault sets [registry.Unit.ClosesByDefault] in each new definition, and in the instances that
// take the text of a template that has it. Only a rollback brings back the open text as it was.
func (c *changeSet) closeByDefault(view registry.View, steps []step) {
	rollsBack := c.rolledBackUnits()
	for _, s := range steps {
		file := string(fileInForce(s.record))
		if file == "" {
			continue
		}
		old := registry.Lookup[registry.Unit](view, registry.UnitKey(s.name))
		if s.record.ClosesByDefault {
			if old.GetFile() != file && !rollsBack[s.name] {
				registry.CloseByDefault(old, s.record)
			}
			continue
		}
		template, _ := s.name.Template()
		of := registry.Lookup[registry.Unit](view, registry.UnitKey(template))
		followsTemplate := of.GetFile() == file && registry.IsClosed(of, file)
		if followsTemplate || !c.restoresRelease && c.isNewDefinition(view, s) {
			registry.CloseByDefault(old, s.record)
		}
	}
}

// rolledBackUnits returns the units that get an earlier version.
func (c *changeSet) rolledBackUnits() map[unit.Name]bool {
	all := map[unit.Name]bool{}
	for _, change := range c.Changes {
		all[change.Name] = c.restoresRelease || change.Version != 0
	}
	return all
}

// checkDatabasePorts refuses the new definitions that publish the port of a database without an address.
func (c *checker) checkDatabasePorts() error {
	if c.restoresRelease {
		return nil
	}
	var refusals []error
	checked := map[claimedFile]bool{}
	for _, s := range c.steps {
		key := claimedFile{s.name.Prefix(), fileInForce(s.record)}
		if checked[key] || !c.isNewDefinition(c.snapshot.View, s) {
			continue
		}
		checked[key] = true
		for _, port := range exposure.Read(s.name, c.text(c.snapshot.View, key.file)).Ports {
			if why := port.Refusal(); why != "" {
				refusals = append(refusals, fmt.Errorf("%s: %s", s.name, why))
			}
		}
	}
	if len(refusals) > 0 {
		return api.Refused("%v", errors.Join(refusals...))
	}
	return nil
}

// openedPorts returns the ports that the units newly publish for other hosts.
func openedPorts(p *status.Snapshot, texts []unprotect.Text) (opened []api.PublicPort) {
	for _, t := range texts {
		known := exposure.Read(t.Name, t.Before).Ports
		for _, port := range exposure.Read(t.Name, t.After).Ports {
			if port.Reach >= exposure.Firewalled && !slices.ContainsFunc(known, port.IsLike) {
				text := fmt.Sprintf("%s of %s %s", port.Name, t.Name, describeReach(p, port))
				opened = append(opened, api.PublicPort{Unit: t.Name, Port: port.Name, Text: text})
			}
		}
	}
	return opened
}

func describeReach(p *status.Snapshot, port exposure.Port) string {
	if port.Reach == exposure.Everybody {
		return "becomes public, whatever the machine's firewall says"
	}
	if port.IsGuarded {
		return "is closed to other hosts, since a route protects it"
	}
	if denying := p.Site().Firewalled; len(denying) > 0 {
		const format = "obeys the firewall of %s; open it there, or for everybody publish it as %s"
		return fmt.Sprintf(format, phrase.SomeOf(denying), port.At("0.0.0.0"))
	}
	return "becomes public, unless the machine's firewall denies it"
}
