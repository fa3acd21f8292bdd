package forecast

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/phrase"
	"github.com/clusterd/clusterd/unit/volume/imagemount"
)

// Protected is a unit whose group has a standby or backups. Those hold only the group's volumes, and a
// unit with a standby follows them in a failover, whatever else it has written on its machine.
type Protected struct {
	Unit
	HasStandby   bool
	GroupVolumes []string
}

// ProtectedUnits returns such units among all that are to be placed, except those with Data=fresh.
func ProtectedUnits(units []Unit, stored map[string]Stored) (found []Protected) {
	s := surveyOf(withStateVolumes(units, stored))
	for _, g := range s.groups {
		if len(g.Volumes) == 0 || g.Copies < 2 && g.Backup() == nil {
			continue
		}
		for _, m := range g.Members {
			if !m.Options.Fresh && !unit.MakesVolume(m.Name) {
				found = append(found, Protected{s.units[m.Name], g.Copies > 1, g.Volumes})
			}
		}
	}
	return found
}

// Family is the unit's name, or that of its template.
func (u Protected) Family() string { return family(u.Name) }

// LocalData is a place where a protected unit writes outside the volumes of its group.
type LocalData struct {
	Path      string
	What, Fix string // What follows the unit's name
}

// LocalData returns those places. text returns the unit's file, and is called only if there may be some.
// ofImage are the implicit volumes for its image's VOLUME paths, whether or not the unit mounts something else there.
func (u Protected) LocalData(text func() []byte, ofImage []imagemount.Mount) (found []LocalData) {
	directories := u.lostInFailover()
	if len(directories)+len(ofImage)+len(u.unprotected) == 0 {
		return nil
	}
	usage := imagemount.UsageOf(u.Name, text())
	fate := "which a failover would leave behind"
	if !u.HasStandby {
		fate = "which its backups lack"
	}
	for _, m := range ofImage {
		if len(usage.Implicit([]string{m.Path})) > 0 {
			what := fmt.Sprintf("has data in its image's VOLUME %s, %s", phrase.ShellWord(m.Path), fate)
			found = append(found, LocalData{m.Path, what, u.fixForImage(usage, m)})
		}
	}
	for _, volume := range u.unprotected {
		const fix = "keep all its data in named volumes, or all in its StateDirectory="
		found = append(found, LocalData{volume, "has data in the volume " + volume + " of a container in a shell, " + fate, fix})
	}
	for _, d := range directories {
		found = append(found, LocalData{d.path, "writes to " + d.path + ", " + fate, u.fixForDirectory(usage, d)})
	}
	return found
}

// lostInFailover returns the directories that the unit would start without on a standby.
func (u Protected) lostInFailover() []directory {
	if !u.HasStandby {
		return nil // it waits for its machine
	}
	return slices.DeleteFunc(u.outerDirectories(), func(d directory) bool { return d.shared })
}

func (u Protected) fixForImage(usage imagemount.Usage, m imagemount.Mount) string {
	if usage.Service != "" {
		return "apply any change of the service " + usage.Service + ", which makes that an ordinary volume"
	}
	tmpfs := "--tmpfs="
	if usage.IsQuadlet {
		tmpfs = "Tmpfs="
	}
	keep := usage.Setting(m.ForInstances(u.Name))
	return "to include it, add " + keep + "; if it holds no data, add " + tmpfs + m.Path
}

func (u Protected) fixForDirectory(usage imagemount.Usage, d directory) string {
	written := d.path
	if strings.Contains(written, " ") {
		written = `"` + written + `"`
	}
	setting := func(policy string) string {
		if usage.Service != "" {
			return "Data: " + policy + " " + written + " to x-cluster"
		}
		return "Data=" + policy + " " + written + " to [X-Cluster]"
	}
	const format = "to replicate it, %s; if it may start empty, add %s; if it is a network share, add %s"
	return fmt.Sprintf(format, u.howToReplicate(usage, d), setting("fresh"), setting("shared"))
}

func (u Protected) howToReplicate(usage imagemount.Usage, d directory) string {
	if d.state && len(u.Volumes) == 0 && !slices.ContainsFunc(u.Requires, unit.MakesVolume) {
		return "add Copies=1 to [X-Cluster], which makes it a volume of the group"
	}
	m := imagemount.Mount{Volume: u.volumeFor(d), Path: usage.TargetOf(d.path)}
	const fill = " instead, and fill that with clusterctl volume import"
	switch {
	case m.Path == "":
		return "keep the files in a named volume or a StateDirectory= alone"
	case usage.Service != "":
		return "mount a named volume at " + m.Path + fill
	}
	return "write " + usage.Setting(m) + fill
}

// volumeFor suggests the name of a volume that takes the place of a directory.
func (u Protected) volumeFor(d directory) string {
	name := u.Name.Prefix() + "-" + strings.ReplaceAll(path.Base(d.path), " ", "-")
	if _, isInstance := u.Name.Template(); isInstance && !strings.Contains(name, "%i") {
		name += "-%i"
	}
	return name
}
