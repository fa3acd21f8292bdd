package volumestatus

import (
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/datacheck"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// Coverage says what has backups, and what lacks them.
func (p Backups) Coverage() *api.BackupCoverage {
	c := &api.BackupCoverage{}
	_, hasSchedule := p.View.Get(registry.BackupScheduleKey)
	if last := registry.Lookup[registry.BackupResult](p.View, registry.BackupResultKey).GetLastUnixMs(); last != 0 {
		c.Store = time.UnixMilli(last)
	}
	datasets := status.Datasets(p.View)
	backsUp := map[string]bool{} // by set
	for volume, d := range datasets {
		if d.Backup == nil || d.Removed || slices.Contains(d.Unused, volume) {
			continue
		}
		p.countBackup(c, d, volume)
		c.LacksStore = !hasSchedule && !IsDrill(p.View)
		for _, name := range d.AllUnits() {
			backsUp[p.Apps.SetOf(name)] = true
		}
	}
	undecided := map[string][]string{}
	for _, data := range DataOf(p.Snapshot).copies(anyName) {
		if !p.lacksBackups(data, datasets[data.Name]) {
			continue
		}
		c.Without = append(c.Without, data.Name)
		for _, set := range p.setsWithoutChoice(data) {
			if set != "" && backsUp[set] && !IsDrill(p.View) {
				undecided[set] = append(undecided[set], data.Name)
			}
		}
	}
	c.Without = slices.Compact(slices.Sorted(slices.Values(c.Without)))
	for set := range undecided {
		undecided[set] = slices.Compact(slices.Sorted(slices.Values(undecided[set])))
	}
	c.Undecided = undecided
	return c
}

// countBackup adds a volume with Backup=. One that has never had data is neither backed up nor missed.
func (p Backups) countBackup(c *api.BackupCoverage, d status.Dataset, volume string) {
	state := p.ReplicaReport(d, d.Primary).GetBackup()
	isAwaited := state.GetLastUnixMs() == 0 && state.GetDueUnixMs() != 0
	last := p.lastBackup(d, volume)
	switch {
	case last != 0:
		c.Volumes++
		if c.Oldest.IsZero() || last < c.Oldest.UnixMilli() {
			c.Oldest = time.UnixMilli(last)
		}
	case state == nil, isAwaited, state.Failure != "":
		c.Without = append(c.Without, volume)
	}
}

// lacksBackups says that a volume or directory has data to keep, and gets no backups. d may be zero.
func (p Backups) lacksBackups(data datacheck.Location, d status.Dataset) bool {
	isUsed := slices.ContainsFunc(data.Users, func(u datacheck.User) bool { return u.Needs != datacheck.Former })
	if !isUsed { // nothing changes it, so its backups don't age
		return !unit.IsDirectory(data.Name) && d.GetLastBackups()[data.Name] == 0 && !d.GetRemoved()
	}
	isKeptBy := func(u datacheck.User) bool {
		return u.Needs >= datacheck.Own && !slices.ContainsFunc(p.declarersOf(u.Name, data.Name), isOfPortableMount)
	}
	return d.GetBackup() == nil && slices.ContainsFunc(data.Users, isKeptBy)
}

func isOfPortableMount(a status.About) bool { return a.Data != nil && a.Data.Mount == group.Portable }

// declarersOf returns the files that can say Backup= for a unit's volume: its own, and the .volume file.
func (p Backups) declarersOf(user unit.Name, volume string) []status.About {
	all := []status.About{p.UnitRecords.About(user)}
	for _, name := range all[0].Makers {
		if maker := p.UnitRecords.About(name); maker.NamesVolume(volume) {
			all = append(all, maker)
		}
	}
	return all
}

// setsWithoutChoice returns the sets that use a volume or a StateDirectory=, unless a file has Backup= for
// it, with any value. That key covers no other directory.
func (p Backups) setsWithoutChoice(data datacheck.Location) (sets []string) {
	hasChosen := func(a status.About) bool { return a.BackedUp || a.DeclinesBackup }
	for _, u := range data.Users {
		files := p.declarersOf(u.Name, data.Name)
		if slices.ContainsFunc(files, hasChosen) {
			return nil
		}
		mayHaveBackups := !unit.IsDirectory(data.Name) || files[0].Data.HasStateDirectory(data.Name)
		if u.Needs >= datacheck.Own && mayHaveBackups {
			sets = append(sets, p.Apps.SetOf(u.Name))
		}
	}
	return sets
}
