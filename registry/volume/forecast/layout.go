package forecast

import (
	"cmp"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/volume/group"
	"github.com/clusterd/clusterd/unit"
)

// layout is the data of all units, before or after a change.
type layout struct {
	units   map[unit.Name]Unit
	groups  []*group.Group
	volumes map[string]volume
}

// volume is what the units ask of a named volume. The zero value is a volume that none names.
type volume struct {
	users     []Unit // that mount it
	shared    bool   // they all have the same data
	copies    int
	because   string               // the unit that asks for these copies, unless one of its own does
	backup    string               // the secret of its repository; empty: it has no backups
	keep      *registry.BackupKeep // nil: all backups
	limit     int64
	calendars []string
	maxLoss   time.Duration
	together  []string     // the volumes of its group
	group     *group.Group // nil unless it is shared
	local     bool         // it mounts a disk or directory of its machine
	mounted   bool         // from its machine, although its group has a standby
	fresh     []string     // the units with Data=fresh that mount it although it has a primary
}

func layoutOf(units []Unit) layout {
	s := surveyOf(units)
	l := layout{units: s.units, groups: s.groups, volumes: map[string]volume{}}
	for _, g := range s.groups {
		l.addGroup(g)
	}
	for _, u := range units {
		l.addUnshared(u)
	}
	return l
}

// isExternal says that a unit declares a volume as external, so that it is never made.
func (l layout) isExternal(volume string) bool {
	declares := func(m group.Member) bool { return slices.Contains(m.Options.ExternalVolumes(), volume) }
	v := l.volumes[volume]
	if v.group != nil {
		return slices.ContainsFunc(v.group.Members, declares)
	}
	return slices.ContainsFunc(v.users, func(u Unit) bool { return declares(u.Member) })
}

func (l layout) addGroup(g *group.Group) {
	backup, limit := g.Backup(), g.DataMax()
	asksMost := func(m group.Member) bool { return m.Options.Replication().Copies == g.Copies }
	because := family(g.Members[slices.IndexFunc(g.Members, asksMost)].Name)
	for _, name := range g.Volumes {
		secret := cmp.Or(backup.GetElsewhere()[name], backup).GetSecret()
		l.volumes[name] = volume{shared: true, copies: g.Copies, because: because, backup: secret, keep: backup.GetKeep()[name], limit: limit, together: g.Volumes,
			calendars: backup.GetCalendars(), maxLoss: g.MaxLoss, group: g}
	}
	for _, name := range g.Local {
		l.volumes[name] = volume{local: true, mounted: g.Copies > 1}
	}
	for _, m := range g.Members {
		for _, name := range g.VolumesOf(m.Name) {
			v := l.volumes[name]
			if !unit.MakesVolume(m.Name) {
				v.users = append(v.users, l.units[m.Name])
			}
			v.noteFresh(l.units[m.Name])
			if asksMost(m) {
				v.because = ""
			}
			l.volumes[name] = v
		}
	}
}

// addUnshared adds the volumes of which each machine has its own.
func (l layout) addUnshared(u Unit) {
	for _, written := range u.Volumes {
		name, _ := u.Name.Expand(written) // unit.File.Volumes has tried that
		if v := l.volumes[name]; !u.Options.SharesVolume(u.Name, written) {
			if v.noteFresh(u); !v.shared {
				v.users = append(v.users, u)
			}
			l.volumes[name] = v
		}
	}
}

func (v *volume) noteFresh(u Unit) {
	if u.Options.Fresh && v.copies > 0 && !slices.Contains(v.fresh, family(u.Name)) {
		v.fresh = append(v.fresh, family(u.Name))
	}
}

func (v volume) used() bool { return len(v.users) > 0 }
