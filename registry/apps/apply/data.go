package apply

import (
	"context"
	"maps"
	"slices"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/policy/visibility"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/registry/volume/forecast"
	"github.com/clusterd/clusterd/unit"
)

// checkDataEffects finds what the steps do to data, and notes the warnings. It refuses a new volume whose data
// docker has.
func (c *checker) checkDataEffects(ctx context.Context) error {
	p := c.snapshot
	steps := c.steps
	caller := c.caller
	h := c.applier
	whole := p
	files := c.dataSeenBy(caller, p)
	p = files.p
	if !slices.ContainsFunc(steps, files.concernsData) {
		return nil
	}
	before, after := recordsAround(p.View, steps)
	changed := map[unit.Name]bool{}
	for _, s := range steps {
		changed[s.name] = s.record != nil
	}
	change := forecast.Change{
		Before: files.placed(before), After: files.placed(after),
		Stored: storedVolumes(p), Changed: changed, Pair: volumestatus.ReplicationOf(whole).Pair(),
	}
	inReach, absent := volumestatus.ConfirmationsOf(whole).PoolMachines(nil)
	change.Pools, change.Absent = len(inReach), absent
	if change.Pair != nil {
		change.Pair.Foresee = h.Foresee.machines(ctx, whole, scenario(c.Files, whole.View, steps, change.After), change)
	}
	change.FreeSpace = h.askSpace(ctx, whole)
	change.Rooms = h.askSpaces(ctx, whole)
	if c.seesDocker(caller) {
		change.InDocker = func(names []string) forecast.DockerVolumes { return h.askDocker(ctx, whole, names) }
	}
	c.data = forecast.Effects(change)
	for _, e := range c.data {
		if e.Warning {
			c.notes = append(c.notes, e.Text)
		}
	}
	return refuseInDocker(c.data, caller)
}

// recordsAround returns all units before and after the steps.
func recordsAround(view registry.View, steps []step) (before, after unitRecords) {
	before = unitRecords{}
	for name, rec := range registry.Under[unit.Name](view, registry.UnitsPrefix) {
		before[name], _ = registry.Decode[registry.Unit](rec) // one that can't be read isn't placed
	}
	after = maps.Clone(before)
	for _, s := range steps {
		after[s.name] = s.result
		old := before[s.name]
		if old.GetTarget() == registry.Target_INACTIVE && old.File != s.result.GetFile() {
			old.Target = s.result.GetTarget() // an unloaded unit still has the data of its old text
		}
	}
	return before, after
}

// dataSeenBy keeps the volumes of other sets from a deployer.
func (c *changeSet) dataSeenBy(caller control.Caller, p *status.Snapshot) dataFiles {
	if caller.IsDeployer() {
		p = status.New(visibility.New(p.View, caller.Sets).View(), p.Files, status.Health{}, p.Now)
	}
	return dataFiles{c, p, map[string]deploy.File{}, map[string]bool{}}
}

func storedVolumes(p *status.Snapshot) map[string]forecast.Stored {
	stored := map[string]forecast.Stored{}
	for _, v := range volumestatus.VolumesOf(p).List("") {
		var s forecast.Stored
		if r := v.Replication; r != nil {
			inSync := map[bool][]string{}
			for _, standby := range r.Standbys {
				inSync[standby.InSync] = append(inSync[standby.InSync], p.Called(standby.Machine))
			}
			s = forecast.Stored{Copies: r.Wanted, Standbys: append(inSync[true], inSync[false]...)}
			s.InSync = len(inSync[true]) > 0
		}
		s.Primary = p.Called(v.Machine)
		s.Bytes = int64(v.Bytes)
		s.Users = slices.Concat(stored[v.Name].Users, v.Units) // each machine lists its own
		stored[v.Name] = s
	}
	return stored
}

// dataFiles reads what files say about data, whether they are stored or were sent.
type dataFiles struct {
	want    *changeSet
	p       *status.Snapshot
	sent    map[string]deploy.File
	without map[string]bool // the files of instances that have neither data nor ties
}

func isPlaced(u *registry.Unit) bool {
	return u.GetTarget() == registry.Target_LOADED || u.GetTarget() == registry.Target_LAUNCHED
}

// concernsData leaves out unload and destroy: these commands say what they do.
func (fs dataFiles) concernsData(s step) bool {
	if s.record == nil {
		return false
	}
	old := registry.Lookup[registry.Unit](fs.p.View, registry.UnitKey(s.name))
	arrives := isPlaced(s.record) && !isPlaced(old)
	isDropped := fs.want.isRelease && s.record.Target == registry.Target_GONE
	if !arrives && !isDropped && old.GetFile() == s.record.File {
		return false
	}
	return fs.read(s.name, s.record).Data != nil || fs.read(s.name, old).Data != nil
}

// read fills in at least Data, Global and Overlay, except for instances without Data.
func (fs dataFiles) read(name unit.Name, u *registry.Unit) (about status.About) {
	hash := u.GetFile()
	_, isInstance := name.Template()
	if hash == "" || name.IsTemplate() || isInstance && fs.without[hash] {
		return about
	}
	if text, sent := fs.want.Files[unit.Hash(hash)]; sent {
		f := fs.sent[hash]
		if f.Text == nil || !isInstance || f.Name.Prefix() != name.Prefix() { // the name is part of the rendered text
			f = deploy.NewFile(name, "", text)
			fs.sent[hash] = f
		}
		options, _ := f.Runs().Options(name) // they were checked
		about.Data, about.Global = forecast.UnitOf(name, f.Runs()), options.Global
		about.Overlay = fs.want.parsed[name] != nil && fs.want.parsed[name].IsOverlay(name)
	} else {
		about = fs.p.Files.About(fs.p.View, unit.Hash(hash), name)
	}
	fs.without[hash] = isInstance && about.Data == nil
	return about
}

// placed returns the units with data or ties that are to be on a machine, and those that they bring along.
func (fs dataFiles) placed(records map[unit.Name]*registry.Unit) (units []forecast.Unit) {
	var queue []unit.Name
	for name, u := range records {
		if isPlaced(u) && fs.read(name, u).Data != nil {
			queue = append(queue, name)
		}
	}
	for seen := map[unit.Name]bool{}; len(queue) > 0; queue = queue[1:] {
		name := queue[0]
		record := records[name]
		if template, ok := name.Template(); ok && record == nil { // the engine makes a required instance
			record = records[template]
		}
		if seen[name] || record == nil || record.Target == registry.Target_GONE {
			continue
		}
		seen[name] = true
		var u forecast.Unit
		about := fs.read(name, record)
		if about.Data != nil {
			u = *about.Data
		}
		u.Name, u.Set, u.Options.Global = name, record.Set, about.Global || about.Overlay // neither ties units together
		if template, ok := name.Template(); ok && u.Set == "" {
			u.Set = records[template].GetSet()
		}
		units, queue = append(units, u), append(queue, u.Tied()...)
	}
	return units
}

// Volumes returns the named volumes that the units have after the changes.
func (c Checked) Volumes(p *status.Snapshot) map[string]bool {
	volumes := map[string]bool{}
	for _, u := range (dataFiles{c.want, p, map[string]deploy.File{}, map[string]bool{}}).placed(c.Units) {
		for _, written := range u.Volumes {
			name, _ := u.Name.Expand(written) // unit.File.Volumes has tried that
			volumes[name] = true
		}
	}
	return volumes
}
