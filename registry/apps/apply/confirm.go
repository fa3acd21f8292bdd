package apply

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/registry/policy/ownership"
	"github.com/clusterd/clusterd/registry/policy/unprotect"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/version"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// confirmCheck judges confirm= against the volumes of its application.
type confirmCheck struct {
	dataFiles
	reader   ownership.FrontendReader
	mentions map[string]mentions        // by file
	rendered map[claimedFile]*unit.File // see render
}

// mentions is what a file may have.
type mentions struct {
	option bool // confirm=
	copies bool
	entry  bool // a way in for clients
}

// confirmByDefault sets [registry.Unit.ConfirmsByDefault] in each new definition, and in the instances of a
// template that has it. The release of an application with Copies= sets it in all its units, since a
// route must wait also if only the database's file has changed. Each case implies that the minimum version is, or
// becomes, this release, so no control machine ignores the field.
func (c *changeSet) confirmByDefault(view registry.View, steps []step) {
	isNew := func(s step) bool { return !c.restoresRelease && c.isNewDefinition(view, s) }
	mayHaveCopies := func(s step) bool { return unit.MayHaveCopies(c.text(view, fileInForce(s.result))) }
	isForAll := c.isRelease && !c.restoresRelease && slices.ContainsFunc(steps, mayHaveCopies)
	isForAll = isForAll && (version.MinVersion(view) >= version.Current || slices.ContainsFunc(steps, isNew))
	followsTemplate := func(s step) bool {
		template, isInstance := s.name.Template()
		if !isInstance || s.record == nil {
			return false
		}
		of := registry.Lookup[registry.Unit](view, registry.UnitKey(template))
		return of.GetConfirmsByDefault() && of.File == s.record.File
	}
	for i, s := range steps {
		if fileInForce(s.result) == "" || s.result.ConfirmsByDefault {
			continue
		}
		if !isForAll && !followsTemplate(s) && !isNew(s) {
			continue
		}
		if s.record == nil {
			s.record = proto.CloneOf(s.result)
			s.result = s.record
			s.file = unit.Hash(s.record.File)
		}
		s.record.ConfirmsByDefault = true
		steps[i] = s
	}
}

// checkConfirm refuses the steps after which a waiting route could not keep its promise, or a failover
// could lose acknowledged writes without MaxLoss=. It notes what the routes do not cover; see
// [forecast.JudgeConfirm]. It reads all sets, also for a deployer.
func (c *checker) checkConfirm() error {
	p := c.snapshot
	steps := c.steps
	caller := c.caller
	x := confirmCheck{
		dataFiles: dataFiles{c.changeSet, p, map[string]deploy.File{}, map[string]bool{}},
		reader:    ownership.NewFrontendReader(func(h unit.Hash) []byte { return c.text(p.View, h) }),
		mentions:  map[string]mentions{},
		rendered:  map[claimedFile]*unit.File{},
	}
	x.noteEnds(steps)
	concerns := func(s step) bool {
		isDropped := c.isRelease && s.record.GetTarget() == registry.Target_GONE
		mayMatter := isPlaced(s.record) && x.mentionsOf(s.record) != mentions{}
		return mayMatter || isDropped || x.concernsData(s) || x.changesSet(s)
	}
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
		if x.mayConfirm(s.record) { // it may end the default
			sets[s.record.Set] = true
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

func (x confirmCheck) mayConfirm(u *registry.Unit) bool { return isPlaced(u) && x.mentionsOf(u).option }

func (x confirmCheck) mentionsOf(u *registry.Unit) mentions {
	if _, known := x.mentions[u.GetFile()]; !known {
		text := x.want.text(x.p.View, unit.Hash(u.GetFile()))
		x.mentions[u.GetFile()] = mentions{
			option: unit.MayConfirm(text),
			copies: unit.MayHaveCopies(text),
			entry:  unit.MayHaveRoute(text) || unit.MayHaveAddress(text) || exposure.MayPublish(text),
		}
	}
	return x.mentions[u.GetFile()]
}

// defines says that a step is a user's choice of a unit's file or application. Stops, restarts and
// rollbacks are not, and must work whatever a file lacks.
func (x confirmCheck) defines(s step, old *registry.Unit) bool {
	if !s.result.GetConfirmsByDefault() || x.want.restoresRelease {
		return false
	}
	isOther := old.GetFile() != s.result.File || old.GetSet() != s.result.Set
	return x.want.isRelease || isOther || !isPlaced(old)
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

// changeOf returns a change without units if none has confirm= or Copies= after the steps.
func (x confirmCheck) changeOf(steps []step) forecast.ConfirmChange {
	change := forecast.ConfirmChange{Changed: map[unit.Name]bool{}, RolledBack: map[unit.Name]bool{}}
	change.Defined = map[unit.Name]bool{}
	before := map[unit.Name]*registry.Unit{}
	for name, rec := range registry.Under[unit.Name](x.p.View, registry.UnitsPrefix) {
		before[name], _ = registry.Decode[registry.Unit](rec) // one that can't be read isn't placed
	}
	after := maps.Clone(before)
	for i, s := range steps {
		after[s.name] = s.result
		change.Changed[s.name] = s.record != nil
		_, keeps := x.want.protections.kept[s.name]
		change.RolledBack[s.name] = keeps || returnsToEarlier(before[s.name], s.result)
		isRollback := keeps || x.want.Changes[i].Version != 0
		change.Defined[s.name] = !isRollback && x.defines(s, before[s.name])
	}
	mayWait := func(u *registry.Unit) bool { return x.mayConfirm(u) || x.mentionsOf(u).copies }
	if !slices.ContainsFunc(slices.Collect(maps.Values(after)), mayWait) {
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
	change.Before, _ = x.unitsOf(before, kept)
	change.After, change.Submitted = x.unitsOf(after, kept)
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
	for _, v := range volumestatus.VolumesOf(p).List("") {
		for _, user := range v.Units {
			if implicit.IsOf(v.Name, string(user)) && v.Bytes > 0 && !v.SetAside {
				kept[user] = append(kept[user], v.Name)
			}
		}
	}
	return kept
}

// unitsOf returns the units with data or ties, and all others of the sets that have confirm= or a
// standby. It leaves out one-off units, whose data no answer depends on.
func (x confirmCheck) unitsOf(records unitRecords, kept map[unit.Name][]string) (units, submitted []forecast.Unit) {
	units = x.placed(records)
	listed := map[unit.Name]bool{}
	confirming := map[string]bool{}
	for i, u := range units {
		listed[u.Name] = true
		mayWait := u.Confirms() || u.Options.Replication().Copies > 1
		confirming[u.Set] = confirming[u.Set] || u.Set != "" && mayWait
		if record := records[u.Name]; x.mentionsOf(record).entry && x.read(u.Name, record).Data == nil {
			units[i] = x.frontOf(u.Name, record, u.Set) // such as a pod, which another unit has brought along
			units[i].Options.Global = u.Options.Global
		}
	}
	for name, record := range records {
		template, _ := name.Template()
		set := cmp.Or(record.GetSet(), records[template].GetSet())
		mayName := x.mentionsOf(record).option // confirm-with= names volumes outside its set
		switch {
		case listed[name], name.IsTemplate(), fileInForce(record) == "", !confirming[set] && !mayName:
		case isPlaced(record):
			units = append(units, x.frontOf(name, record, set))
		default:
			submitted = append(submitted, x.frontOf(name, record, set))
		}
	}
	for i, u := range units {
		units[i].Kept = kept[u.Name]
		units[i].ConfirmsByDefault = records[u.Name].GetConfirmsByDefault()
		units[i].Networks = x.networksOf(u.Name, records[u.Name])
	}
	isOneOff := func(u forecast.Unit) bool { return records[u.Name].GetOneOff() }
	return slices.DeleteFunc(units, isOneOff), submitted
}

func (x confirmCheck) frontOf(name unit.Name, record *registry.Unit, set string) forecast.Unit {
	u := forecast.FrontOf(name, x.render(name, record))
	u.Set = set
	u.ConfirmsByDefault = record.GetConfirmsByDefault()
	return u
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
