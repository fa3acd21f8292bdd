package apply

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/api/deploy"
	"github.com/clusterd/clusterd/registry/ownership"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/unprotect"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// confirmCheck judges confirm= against the volumes of its application.
type confirmCheck struct {
	dataFiles
	reader   ownership.FrontendReader
	mentions map[string]bool            // by file: it may have the option
	rendered map[claimedFile]*unit.File // see render
}

// checkConfirm refuses the steps after which a route's confirm= could not keep its promise, and notes
// what the option does not cover; see [forecast.JudgeConfirm]. It reads all sets, also for a deployer.
func (c *changeSet) checkConfirm(p *status.Snapshot, steps []step, caller handler.Caller) error {
	x := confirmCheck{
		dataFiles: dataFiles{c, p, map[string]deploy.File{}, map[string]bool{}},
		reader:    ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(p.View, h) }),
		mentions:  map[string]bool{},
		rendered:  map[claimedFile]*unit.File{},
	}
	x.noteEnds(steps)
	concerns := func(s step) bool { return x.mayConfirm(s.record) || x.concernsData(s) || x.changesSet(s) }
	if !slices.ContainsFunc(steps, concerns) {
		return nil
	}
	change := x.changeOf(steps)
	if len(change.After) == 0 {
		return nil
	}
	change.Hides = func(set string) bool { return caller.IsDeployer() && !slices.Contains(caller.Sets, set) }
	verdict := forecast.JudgeConfirm(change)
	for _, r := range verdict.Weakenings {
		if caller.IsDeployer() && !registry.GrantOf(p.View, r.Set).GetMayUnprotect() {
			return api.Refused("%s; %s", x.describe(r, steps), ownership.UnprotectFix("keep it covered", r.Set))
		}
		x.noteUnconfirmed(r.Route.String(), "")
	}
	var lines []string
	for _, r := range verdict.Refusals[:min(len(verdict.Refusals), refusalsMax)] {
		lines = append(lines, x.describe(r, steps))
	}
	if len(lines) > 0 {
		return api.BadRequest("%s", strings.Join(lines, "\n"))
	}
	for _, e := range verdict.Effects {
		if e.Warning {
			x.warn(e)
		} else {
			c.data = append(c.data, e)
		}
	}
	return nil
}

// noteEnds warns of the routes that are still served after the steps, but without one of their options.
func (x confirmCheck) noteEnds(steps []step) {
	view := x.p.View
	sets := map[string]bool{}
	for _, s := range steps {
		if old := registry.Lookup[registry.Unit](x.p.View, registry.UnitKey(s.name)); s.record != nil && x.mayConfirm(old) {
			sets[old.Set] = true
		}
	}
	if len(sets) == 0 {
		return
	}
	keepsText := func(s step) bool {
		return s.record == nil || s.record.Target != registry.Target_GONE && !s.bringsNew(view)
	}
	ledger := ownership.New(view, x.want.members(view, slices.DeleteFunc(slices.Clone(steps), keepsText)))
	for _, set := range slices.Sorted(maps.Keys(sets)) {
		for _, loss := range ledger.LoseConfirm(set) {
			x.warn(forecast.ConfirmEnds(loss.Routes, loss.Option, loss.StillWait))
			for _, route := range loss.Routes {
				x.noteUnconfirmed(route, loss.Option)
			}
		}
	}
}

func (x confirmCheck) noteUnconfirmed(route, option string) {
	facts := &x.want.protections.facts
	facts.Unconfirmed = append(facts.Unconfirmed, unprotect.Unconfirmed{Route: route, Option: option})
}

func (x confirmCheck) warn(e api.DataEffect) {
	x.want.data, x.want.notes = slices.Insert(x.want.data, 0, e), append(x.want.notes, e.Text)
}

func (x confirmCheck) changesSet(s step) bool {
	old := registry.Lookup[registry.Unit](x.p.View, registry.UnitKey(s.name))
	return s.record != nil && old != nil && old.Set != s.record.Set
}

func (x confirmCheck) mayConfirm(u *registry.Unit) bool {
	if !isPlaced(u) {
		return false
	}
	if _, known := x.mentions[u.File]; !known {
		x.mentions[u.File] = unit.MayConfirm(x.want.text(x.p.View, unit.Hash(u.File)))
	}
	return x.mentions[u.File]
}

// describe puts the file and line of its route before a refusal.
func (x confirmCheck) describe(r forecast.Refusal, steps []step) string {
	u := registry.Lookup[registry.Unit](x.p.View, registry.UnitKey(r.Unit))
	if i := slices.IndexFunc(steps, func(s step) bool { return s.name == r.Unit }); i >= 0 {
		u = steps[i].result
	}
	front, _ := x.reader.Of(r.Unit, unit.Hash(u.GetFile()))
	for _, rule := range front.Rules {
		if rule.Value.Route == r.Route {
			return fmt.Sprintf("%s:%d: %s", r.Unit, rule.Line, r.Text)
		}
	}
	return fmt.Sprintf("%s: %s", r.Unit, r.Text)
}

// changeOf returns a change without units if none has the option after the steps.
func (x confirmCheck) changeOf(steps []step) forecast.ConfirmChange {
	change := forecast.ConfirmChange{Changed: map[unit.Name]bool{}, RolledBack: map[unit.Name]bool{}}
	before := map[unit.Name]*registry.Unit{}
	for name, rec := range registry.Under[unit.Name](x.p.View, registry.UnitsPrefix) {
		before[name], _ = registry.Decode[registry.Unit](rec) // one that can't be read isn't placed
	}
	after := maps.Clone(before)
	for _, s := range steps {
		after[s.name] = s.result
		change.Changed[s.name] = s.record != nil
		_, keeps := x.want.protections.kept[s.name]
		change.RolledBack[s.name] = keeps || returnsToEarlier(before[s.name], s.result)
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(after)), x.mayConfirm) {
		return change
	}
	change.Stored = storedVolumes(x.p)
	for name, rec := range registry.Under[string](x.p.View, registry.DatasetsPrefix) {
		d, _ := registry.Decode[registry.Dataset](rec) // its volumes then count as apart
		for _, volume := range d.GetVolumes() {
			stored := change.Stored[volume]
			stored.Dataset = name
			change.Stored[volume] = stored
		}
	}
	kept := keptVolumes(x.p)
	change.Before = x.unitsOf(before, kept)
	change.After = x.unitsOf(after, kept)
	change.Machines = poolMachines(x.p)
	return change
}

func returnsToEarlier(old, next *registry.Unit) bool {
	for _, version := range old.GetHistory() {
		if version.File == next.GetFile() {
			return old.File != version.File
		}
	}
	return false
}

// keptVolumes returns, by unit, the volumes for an image's VOLUME to which a program has written.
func keptVolumes(p *status.Snapshot) map[unit.Name][]string {
	kept := map[unit.Name][]string{}
	for _, v := range p.Volumes("") {
		for _, user := range v.Units {
			if implicit.IsOf(v.Name, string(user)) && v.Bytes > 0 && !v.SetAside {
				kept[user] = append(kept[user], v.Name)
			}
		}
	}
	return kept
}

// unitsOf returns the units with data or ties, and all others of the sets that have the option. It leaves
// out one-off units, whose data no answer depends on.
func (x confirmCheck) unitsOf(records map[unit.Name]*registry.Unit, kept map[unit.Name][]string) []forecast.Unit {
	units := x.placed(records)
	listed := map[unit.Name]bool{}
	confirming := map[string]bool{}
	for _, u := range units {
		listed[u.Name] = true
		confirming[u.Set] = confirming[u.Set] || u.Set != "" && u.Confirms()
	}
	for name, record := range records {
		template, _ := name.Template()
		set := cmp.Or(record.GetSet(), records[template].GetSet())
		if confirming[set] && isPlaced(record) && !listed[name] {
			u := forecast.Unit{Set: set}
			u.Name = name
			u.Options, _ = x.render(name, record).Options(name) // they were checked
			units = append(units, u)
		}
	}
	for i, u := range units {
		units[i].Kept = kept[u.Name]
		units[i].Networks = x.networksOf(u.Name, records[u.Name])
	}
	return slices.DeleteFunc(units, func(u forecast.Unit) bool { return records[u.Name].GetOneOff() })
}

func (x confirmCheck) networksOf(name unit.Name, u *registry.Unit) []unit.Network {
	hash := unit.Hash(u.GetFile())
	if _, isSent := x.want.Files[hash]; isSent {
		return slices.Collect(maps.Keys(x.render(name, u).Memberships(name)))
	}
	return slices.Collect(maps.Keys(x.p.Files.About(x.p.View, hash, name).Networks))
}

// render returns a unit's file as systemd gets it. It does that once for all instances of a template.
func (x confirmCheck) render(name unit.Name, u *registry.Unit) *unit.File {
	key := claimedFile{name.Prefix(), unit.Hash(u.File)}
	if x.rendered[key] == nil {
		x.rendered[key] = cmp.Or(deploy.NewFile(name, "", x.want.text(x.p.View, key.file)).Runs(), &unit.File{})
	}
	return x.rendered[key]
}

func poolMachines(p *status.Snapshot) (machines []forecast.Machine) {
	for id := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		record := p.Machine(id).Record
		if record.GetFacts()[registry.FactPool] != registry.PoolBtrfs {
			continue
		}
		settings := registry.Lookup[registry.Settings](p.View, registry.SettingsKey(id))
		_, isControl := p.View.Get(registry.MemberKey(id))
		machines = append(machines, forecast.Machine{
			Name:        p.Called(id),
			Metadata:    registry.WithControl(registry.Selectable(record, settings), isControl),
			MemoryBytes: record.MemoryBytes,
		})
	}
	return machines
}
