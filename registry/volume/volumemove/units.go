package volumemove

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/status/unitstatus"
	"github.com/clusterd/clusterd/registry/status/volumestatus"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
)

// Units is what a move means for units.
//
// A move never leaves a unit without a machine if that unit is in service. For one that is
// stopped, finished or pending it only warns: its file, or its other volumes, may be next.
type Units struct {
	Plan api.VolumePlan

	p     *status.Snapshot
	to    registry.MachineID
	units map[unit.Name]*candidate
	users []*candidate // that name one of the volumes, by name
}

// candidate is a unit that is on a machine which a volume leaves, or on none.
type candidate struct {
	api.Unit
	state      *api.UnitState // on that machine; nil: it is on none
	volumes    []string       // that it names, itself or through .volume files
	stopsWith  []unit.Name
	job, fresh bool
	activated  bool // a timer, socket or path that is launched starts it
	launched   bool // its machine is to run it; that of a finished job is not
}

func (c *candidate) busy() bool {
	return c.launched || c.state != nil && slices.Contains([]string{"active", "reloading", "activating", "deactivating"}, c.state.Active)
}

// inService says whether it runs, or will when it is triggered.
func (c *candidate) inService() bool {
	return c != nil && !unit.MakesVolume(c.Name) && (c.busy() || c.activated)
}

// PlanUnits finds the units that have to stop while volumes move to a machine. It is an error
// if any does and stop is false, or if a unit in service has further volumes that would stay behind.
func PlanUnits(p *status.Snapshot, volumes []api.Volume, to registry.MachineID, stop bool) (*Units, error) {
	u := &Units{Plan: api.VolumePlan{Volumes: volumes}, p: p, to: to, units: candidates(p, volumes)}
	stopping := map[unit.Name]bool{}
	for _, v := range volumes {
		if err := u.checkIdle(v); err != nil && !stop {
			return nil, api.Conflict("%v; or add --stop, which stops the units and starts them again on %s", err, p.Called(to))
		}
		for _, c := range u.usersOf(v) {
			if slices.Contains(c.volumes, v.Name) && !c.Global && !slices.Contains(u.users, c) {
				u.users = append(u.users, c)
			}
			switch {
			case unit.MakesVolume(c.Name):
			case c.busy() && (c.job || !c.launched): // starting it again would repeat its work, or is not ours to do
				return nil, api.Conflict("volume %s: %s is using it on %s; wait until that has finished, or stop it first: clusterctl stop %[2]s", v.Name, c.Name, v.Called())
			default:
				stopping[c.Name] = true
			}
		}
	}
	if stop {
		u.Plan.Stop = u.withDependents(stopping)
	}
	for _, c := range u.users {
		if c.fresh && c.state != nil && c.Target != api.TargetInactive {
			u.Plan.Move = append(u.Plan.Move, c.Name)
		}
	}
	return u, u.checkOtherVolumes()
}

// Users are the units that name one of the volumes, except global ones.
func (u *Units) Users() (names []unit.Name) {
	for _, c := range u.users {
		names = append(names, c.Name)
	}
	return names
}

// InService are those of Users that run, or will when they are triggered.
func (u *Units) InService() []unit.Name {
	return slices.DeleteFunc(u.Users(), func(name unit.Name) bool { return !u.units[name].inService() })
}

// CheckIdle returns an error if a unit runs with a volume.
func CheckIdle(p *status.Snapshot, v api.Volume) error {
	return (&Units{units: candidates(p, []api.Volume{v})}).checkIdle(v)
}

func (u *Units) checkIdle(v api.Volume) error {
	var busy []unit.Name
	for _, c := range u.usersOf(v) {
		if c.busy() && !unit.MakesVolume(c.Name) {
			busy = append(busy, c.Name)
		}
	}
	if len(busy) > 0 {
		return api.Conflict("volume %s: %s is using it on %s; stop that unit first: clusterctl stop %s", v.Name, list(busy), v.Called(), words(busy))
	}
	return nil
}

// candidates reads the units that are on the volumes' machines, or on none.
func candidates(p *status.Snapshot, volumes []api.Volume) map[unit.Name]*candidate {
	all, files := map[unit.Name]*candidate{}, fileCache{}
	requires := map[*candidate][]unit.Name{}
	for u := range unitstatus.Of(p).List(nil) {
		c := &candidate{Unit: u}
		for _, v := range volumes {
			c.state = cmp.Or(c.state, u.On(v.Machine))
		}
		if u.Template || c.state == nil && len(u.States) > 0 {
			continue
		}
		all[u.Name] = c
		if c.state != nil { // not by its state, which shows a finished job as launched
			assignment := registry.Lookup[registry.Assignment](p.View, registry.AssignmentKey(c.state.Machine, u.Name))
			c.launched = assignment.GetTarget() == registry.Target_LAUNCHED
		}
		if f := files.load(p, u); f != nil {
			options, _ := f.Options(u.Name) // a file with wrong ones was refused
			c.job, c.fresh, c.stopsWith, requires[c] = f.IsJob(), options.Fresh, f.StopsWith(u.Name), f.Required(u.Name)
			for _, name := range append(f.Volumes(u.Name), existing(p, u.Name, unit.StorageOf(f, u.Name).PossibleVolumes())...) {
				full, _ := u.Name.Expand(name) // Volumes has tried that
				c.volumes = append(c.volumes, full)
			}
		}
	}
	for _, c := range all {
		for _, name := range requires[c] {
			if maker := all[c.Name.Companion(name)]; maker != nil && unit.MakesVolume(maker.Name) {
				c.volumes = append(c.volumes, maker.volumes...)
			}
		}
		if started := all[c.Activates]; started != nil && c.launched {
			started.activated = true
		}
	}
	return all
}

// fileCache has the files that units run with, by template or name and hash.
type fileCache map[[2]string]*unit.File

// load returns nil for a file that can't be read.
func (c fileCache) load(p *status.Snapshot, u api.Unit) *unit.File {
	template, _ := u.Name.Template()
	key := [2]string{string(cmp.Or(template, u.Name)), string(u.Hash)}
	if _, known := c[key]; !known {
		c[key] = nil
		if loaded, err := container.Load(u.Name, p.View.File(u.Hash)); err == nil {
			c[key] = loaded.File
		}
	}
	return c[key]
}

func (u *Units) sorted() []*candidate {
	return slices.SortedFunc(maps.Values(u.units), func(a, b *candidate) int { return cmp.Compare(a.Name, b.Name) })
}

// usersOf returns the units that have a volume, or would get it.
func (u *Units) usersOf(v api.Volume) []*candidate {
	return slices.DeleteFunc(u.sorted(), func(c *candidate) bool {
		names, had := slices.Contains(c.volumes, v.Name), slices.Contains(v.Units, c.Name)
		if c.state == nil {
			return !names
		}
		return c.On(v.Machine) == nil || !names && !had
	})
}

// withDependents returns those of the units that are launched, with the units that would start
// them meanwhile and those that systemd stops along with them.
func (u *Units) withDependents(stopping map[unit.Name]bool) (names []unit.Name) {
	launched := slices.DeleteFunc(u.sorted(), func(c *candidate) bool { return !c.launched || c.job })
	for grew := true; grew; {
		grew = false
		for _, c := range launched {
			along := slices.ContainsFunc(c.stopsWith, func(other unit.Name) bool { return stopping[other] && u.units[other].busy() })
			if !stopping[c.Name] && (along || stopping[c.Activates]) {
				stopping[c.Name], grew = true, true
			}
		}
	}
	for _, c := range launched {
		if stopping[c.Name] {
			names = append(names, c.Name)
		}
	}
	return names
}

// checkOtherVolumes looks for volumes that would stay behind while their units leave.
func (u *Units) checkOtherVolumes() error {
	var names []string
	for _, v := range u.Plan.Volumes {
		names = append(names, v.Name)
	}
	moving := len(names)
	leaving := slices.Clone(u.users)
	for _, name := range u.Plan.Stop {
		leaving = append(leaving, u.units[name])
	}
	var first *candidate // that has such a volume; one in service if there is any
	for i, direct := 0, len(leaving); i < len(leaving); i++ {
		c := leaving[i]
		for _, name := range c.volumes {
			v, behind := u.staysBehind(c, name)
			if !behind || slices.Contains(names[:moving], name) {
				continue
			}
			if first == nil || i < direct && !first.inService() && c.inService() {
				first = c
			}
			if !slices.Contains(names, name) {
				names, leaving = append(names, name), append(leaving, u.usersOf(v)...)
			}
		}
	}
	switch to := u.p.Called(u.to); {
	case first == nil:
	case first.inService():
		return unplaceable("%s would be separated from its other volumes; move them together: clusterctl volume move %s %s --stop", first.Name, words(names), to)
	default:
		u.note("%s has other volumes, which stay behind; to move them too: clusterctl volume move %s %s", first.Name, words(names[moving:]), to)
	}
	return nil
}

// staysBehind returns a unit's volume if that is on the unit's machine, and not on the target.
func (u *Units) staysBehind(c *candidate, name string) (api.Volume, bool) {
	if c.state == nil || c.Global {
		return api.Volume{}, false
	}
	copies := volumestatus.VolumesOf(u.p).List(name)
	i := slices.IndexFunc(copies, func(v api.Volume) bool { return v.Machine == c.state.Machine })
	if i < 0 || slices.ContainsFunc(copies, func(v api.Volume) bool { return v.Machine == u.to }) {
		return api.Volume{}, false
	}
	return copies[i], true
}

// CheckPlacement judges what the engine would do after the move, and adds notes to the plan.
func (u *Units) CheckPlacement(after api.Prospect) error {
	to, settled := u.p.Called(u.to), map[unit.Name]bool{}
	const advice = "choose another machine, or stop the unit first to move the data anyway"
	for _, pending := range after.Pending {
		c := u.units[pending.Unit]
		if settled[pending.Unit] = true; c == nil || unit.MakesVolume(c.Name) || pending.Before && !slices.Contains(u.users, c) {
			continue
		}
		if c.inService() {
			return unplaceable("%s could not run after a move to %s: %s; %s", c.Name, to, pending.Text, advice)
		}
		u.note("%s can't start after the move: %s", c.Name, pending.Text)
	}
	for _, move := range after.Moves {
		c := u.units[move.Unit]
		if !slices.Equal(move.To, []registry.MachineID{u.to}) {
			continue
		}
		if settled[move.Unit] = true; c.inService() && !c.activated && !slices.Contains(u.Plan.Stop, c.Name) {
			u.note("%s moves to %s, too", c.Name, to)
		}
	}
	for _, c := range u.users {
		if settled[c.Name] || c.state == nil || unit.MakesVolume(c.Name) {
			continue
		}
		if c.inService() {
			return unplaceable("%s would not follow its volume to %s, and would start without it; see clusterctl explain %[1]s; %[3]s", c.Name, to, advice)
		}
		u.note("%s does not follow its volume to %s; see clusterctl explain %[1]s", c.Name, to)
	}
	return nil
}

func (u *Units) note(format string, args ...any) {
	u.Plan.Notes = append(u.Plan.Notes, fmt.Sprintf(format, args...))
}

func unplaceable(format string, args ...any) error {
	return &api.Problem{Status: http.StatusConflict, Exit: api.ExitUnplaced, Message: fmt.Sprintf(format, args...)}
}

func list[S ~string](names []S) string { return strings.ReplaceAll(words(names), " ", ", ") }

func words[S ~string](names []S) string { return strings.Trim(fmt.Sprint(names), "[]") }

// existing returns those of a unit's volumes that some machine has.
func existing(p *status.Snapshot, u unit.Name, volumes []string) []string {
	return slices.DeleteFunc(volumes, func(written string) bool {
		name, _ := u.Expand(written) // the file has tried that
		return len(volumestatus.VolumesOf(p).List(name)) == 0
	})
}
