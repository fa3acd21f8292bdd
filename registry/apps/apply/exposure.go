package apply

import (
	"reflect"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// checkExposure notes the routes that the steps open, and refuses what would open one for a moment.
func (c *checker) checkExposure() error {
	p := c.snapshot
	steps := c.steps
	caller := c.caller
	before, after := routedUnits{want: c.changeSet, p: p, done: map[claimedFile]bool{}}, routedUnits{want: c.changeSet, p: p, done: map[claimedFile]bool{}}
	changed := map[unit.Name]bool{}
	for _, s := range steps {
		old := registry.Lookup[registry.Unit](p.View, registry.UnitKey(s.name))
		if s.record != nil && fileInForce(old) != fileInForce(s.record) {
			changed[s.name] = true
			before.add(s.name, old)
			after.add(s.name, s.record)
		}
	}
	if reflect.DeepEqual(before.units, after.units) {
		return nil // most changes need no look at the other units
	}
	if err := c.checkHandovers(p.View, steps, exposure.Handovers(before.units, after.units)); err != nil {
		return err
	}
	for name, rec := range registry.Under[unit.Name](p.View, registry.UnitsPrefix) {
		u, _ := registry.Decode[registry.Unit](rec) // one that can't be read has no routes
		hidden := caller.IsDeployer() && !caller.Sees(ownership.SetOf(p.View, name, u.GetSet()))
		if !changed[name] && !hidden {
			before.add(name, u)
			after.add(name, u)
		}
	}
	c.protections.facts.RoutedBefore = before.units
	c.protections.facts.RoutedAfter = after.units
	proxies := registry.Lookup[registry.Ingress](p.View, registry.IngressKey).GetTrustedProxies()
	setting := exposure.Setting{TrustsProxies: len(proxies) > 0, HidesUnits: caller.IsDeployer()}
	c.routes = append(exposure.Effects(before.units, after.units), exposure.Reliances(before.units, after.units, setting)...)
	for _, e := range c.routes {
		c.notes = append(c.notes, e.Text)
	}
	if !caller.IsDeployer() {
		c.noteUnrequired(p.View, steps)
	}
	return nil
}

// noteUnrequired tells an operator which of the new guards don't bind a set's deployers.
func (c *changeSet) noteUnrequired(view registry.View, steps []step) {
	done := map[string]bool{"": true}
	for _, s := range steps {
		set := s.record.GetSet()
		if !done[set] && ownership.HasDeployers(view, set) {
			ledger := ownership.New(view, c.members(view, steps))
			ledger.AssumeSecrets(c.assumed)
			c.notes = append(c.notes, ledger.Unrequired(set)...)
		}
		done[set] = true
	}
}

// checkHandovers refuses a handover if the program behind the port is another unit that changes too,
// as in a pod. The two get their versions one after the other.
func (c *changeSet) checkHandovers(view registry.View, steps []step, handovers []exposure.Handover) error {
	if len(handovers) == 0 {
		return nil
	}
	for _, s := range steps {
		old := fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(s.name)))
		if s.record == nil || old == "" || old == fileInForce(s.record) {
			continue
		}
		f := deploy.NewFile(s.name, "", c.text(view, old)).Runs()
		if !f.Listening(s.name, &unit.Options{}).Borrowed {
			continue
		}
		for _, owner := range f.StopsWith(s.name) {
			if i := slices.IndexFunc(handovers, func(h exposure.Handover) bool { return h.Unit == s.name.Companion(owner) }); i >= 0 {
				return api.BadRequest("%s, but %s, which listens there, is updated at another moment; move the routes to unused ports", handovers[i], s.name)
			}
		}
	}
	return nil
}

func fileInForce(u *registry.Unit) unit.Hash {
	if u.GetTarget() == registry.Target_GONE {
		return ""
	}
	return unit.Hash(u.GetFile())
}

// fileBefore returns a unit's stored file. For a new instance, that is the file of its template.
func fileBefore(view registry.View, name unit.Name) unit.Hash {
	file := fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(name)))
	if template, isInstance := name.Template(); isInstance && file == "" {
		return fileInForce(registry.Lookup[registry.Unit](view, registry.UnitKey(template)))
	}
	return file
}

// routedUnits collects the units with routes. One instance stands for those that are like it.
type routedUnits struct {
	want  *changeSet
	p     *status.Snapshot
	done  map[claimedFile]bool
	units []exposure.Unit
}

func (rs *routedUnits) add(name unit.Name, record *registry.Unit) {
	file := fileInForce(record)
	key := claimedFile{name.Prefix(), file}
	if _, standIn := name.StandsInFor(); standIn || name.IsTemplate() {
		return
	}
	kept := rs.p.UnitRecords.KeptRules(name, record)
	if rs.done[key] && len(kept) == 0 {
		return
	}
	text := rs.want.text(rs.p.View, file)
	var u exposure.Unit
	switch _, stored := rs.p.View.Get(registry.FileKey(file)); {
	case !unit.MayHaveFrontend(text):
	case !stored:
		u = exposure.UnitOf(name, deploy.NewFile(name, "", text).Runs())
	default:
		if about := rs.p.Files.About(rs.p.View, file, name); about.Listening != nil {
			u = exposure.Unit{Name: name, Rules: about.Routing.Rules, Listening: *about.Listening}
		}
	}
	if len(u.Rules) > 0 {
		u.Rules = withKeptRules(u.Rules, kept)
		rs.units = append(rs.units, u)
	}
	rs.done[key] = len(u.Rules) == 0 || !perInstance().Match(descriptionLine().ReplaceAll(text, nil))
}

// withKeptRules returns a unit's rules as the ingress has them: with the guards that it has kept through an
// automatic rollback. The unit's next text ends these, unless it has them too.
func withKeptRules(rules []route.Rule, kept []status.KeptRule) []route.Rule {
	for _, k := range kept {
		isReplaced := func(r route.Rule) bool { return r.Route == k.Route }
		rules = append(slices.DeleteFunc(slices.Clone(rules), isReplaced), k.Rule)
	}
	return rules
}
