package imagemount

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/composed"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// Usage is what a unit's text says of its container.
type Usage struct {
	Image     string // empty: it has no container, or only its machine knows
	NeverPull bool
	IsQuadlet bool
	Service   string // its name in a compose file
	// MayStartEmpty says that the unit is global, or has Data=fresh.
	MayStartEmpty bool
	// Added are the mounts for the image's VOLUME paths that [Add] or a compose file's conversion has written.
	Added []Mount

	// sources has the paths with a mount that lasts, and its volume or host path. That of a tmpfs is empty.
	sources map[string]string
	emptied []string // the paths of --volume=PATH
}

// UsageOf passes over errors, which the check of the text reports.
func UsageOf(name unit.Name, text []byte) Usage {
	loaded, err := container.Load(name, text)
	if err != nil {
		return Usage{}
	}
	f := loaded.File
	u := Usage{
		Image:     f.MainImage(name),
		NeverPull: slices.Contains(unit.RunsOf(f).MainFlags("pull"), "never"),
		IsQuadlet: slices.Contains(f.Sections(), "X-"+container.Section),
		sources:   map[string]string{},
	}
	u.Service = composed.Read(name, f).Name
	options, _ := f.Options(name)
	u.MayStartEmpty = options.Global || options.Fresh
	_, u.Added = Cut(text)
	for _, arg := range unit.RunsOf(f).MainFlags("volume") {
		if parts := strings.Split(arg, ":"); len(parts) > 1 {
			u.sources[path.Clean(parts[1])] = parts[0]
		} else {
			u.emptied = append(u.emptied, path.Clean(arg))
		}
	}
	for _, arg := range unit.RunsOf(f).MainFlags("tmpfs") {
		u.sources[path.Clean(strings.Split(arg, ":")[0])] = ""
	}
	withoutSpecifiers := strings.NewReplacer("=%S", "=/", "=%h", "=/", "=%t", "=/", "%i", instanceMark, "%", "")
	for _, arg := range unit.RunsOf(f).MainFlags("mount") {
		v, tmpfs, _ := run.Reader{}.Mount(withoutSpecifiers.Replace(arg))
		if u.Service != "" && isOfConversion(v) {
			u.Added = append(u.Added, Mount{strings.ReplaceAll(v.Name, instanceMark, "%i"), v.Target})
		}
		u.sources[tmpfs.Target] = ""
		if source := v.Name + v.Source + v.Image; source != "" {
			u.sources[v.Target] = source
		}
	}
	return u
}

// ServiceVolumeMark follows the project in the names of the volumes that belong to one compose service.
const ServiceVolumeMark = "_service."

// instanceMark takes the place of %i while a mount is read. A volume's name may have it.
const instanceMark = "__instance__"

// isOfConversion says that a mount in the long form has a volume that no compose file has named.
func isOfConversion(v run.Volume) bool {
	return v.SubPath == "" && (strings.Contains(v.Name, ServiceVolumeMark) || implicit.Is(v.Name))
}

// Uncovered returns those of some paths at which the unit mounts neither a tmpfs nor anything that lasts.
func (u Usage) Uncovered(paths []string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(p string) bool {
		_, isMounted := u.sources[p]
		return isMounted
	})
}

// Implicit returns those of an image's VOLUME paths that get an implicit volume. It leaves out the
// paths for which the unit asks for a new volume at each start.
func (u Usage) Implicit(paths []string) []string {
	return slices.DeleteFunc(u.Uncovered(paths), func(p string) bool { return slices.Contains(u.emptied, p) })
}

// TargetOf returns the path at which the container has a host path; empty if that is not known.
func (u Usage) TargetOf(hostPath string) string {
	var targets []string
	for target, source := range u.sources {
		if path.Clean(strings.Replace(source, "%S/", "/var/lib/", 1)) == hostPath {
			targets = append(targets, target)
		}
	}
	if len(targets) == 0 {
		return ""
	}
	return slices.Min(targets)
}

// Setting returns a mount as the unit's file would have it.
func (u Usage) Setting(m Mount) string {
	if u.IsQuadlet {
		return quadletKey + m.String()
	}
	return runFlag + m.String()
}
