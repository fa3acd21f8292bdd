package convert

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/cmd/clusterctl-compose/model"
	"github.com/clusterd/clusterd/cmd/clusterctl-compose/paths"
	"github.com/clusterd/clusterd/cmd/internal/compose"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// mounter converts a service's mounts: named volumes, paths of the machine, and paths beside the compose file.
type mounter struct{ *service }

// allMounts returns the service's mounts with those of volumes_from. A volume that only binds a
// path is that path, and an anonymous one gets a name, because compose keeps it over updates.
func (s *service) allMounts(from []string) (all []types.ServiceVolumeConfig) {
	for _, v := range s.Volumes {
		v.Target = path.Clean(v.Target)
		options := s.p.Volumes[v.Source].DriverOpts
		switch bound := slices.ContainsFunc(strings.Split(options["o"], ","), func(o string) bool { return o == "bind" || o == "rbind" }); {
		case v.Type != types.VolumeTypeVolume:
		case bound && options["device"] != "":
			s.xCluster.inherit(v.Source)
			for _, other := range otherKeys(s.p.Volumes[v.Source], "name driver driver_opts") {
				s.p.noEffect(s.p.At("volumes", v.Source, other), "")
			}
			v = types.ServiceVolumeConfig{Type: types.VolumeTypeBind, Source: options["device"], Target: v.Target, ReadOnly: v.ReadOnly,
				Volume: cmp.Or(v.Volume, &types.ServiceVolumeVolume{})}
		case v.Source == "" && s.bare && !s.isOneOff():
			v.Source = anonymous + s.Name + "." + paths.Slug(strings.TrimPrefix(v.Target, "/"))
		}
		if name, beside := besideFile(v); beside { // ../shop/data may be ./data
			v.Source, _ = filepath.Rel(s.p.Dir, s.p.Abs(name)) // both are absolute
		}
		all = append(all, v)
	}
	for _, source := range s.VolumesFrom {
		name, mode, _ := strings.Cut(source, ":")
		other := s.p.service(name)
		if other == nil {
			s.p.fail(s.item("volumes_from", source), source+" is not a service of this project", "mount its volumes by their names, with external: true")
			continue
		}
		if slices.Contains(from, name) {
			continue
		}
		for _, v := range other.allMounts(append(from, s.Name)) {
			if v.ReadOnly = v.ReadOnly || mode == "ro"; v.Type != types.VolumeTypeTmpfs && !slices.ContainsFunc(all, func(own types.ServiceVolumeConfig) bool { return own.Target == v.Target }) {
				all = append(all, v)
			}
		}
	}
	return s.imageVolumes.addTo(all)
}

// anonymous begins the key that an anonymous volume gets. No key of the file has a slash.
const anonymous = "/"

func (m mounter) addAll() {
	mounts := m.withInner(m.allMounts(nil))
	m.mountPoints(mounts)
	for _, v := range mounts {
		at := m.item("volumes", v.Target)
		m.checkOptions(at, v)
		switch name, beside := besideFile(v); {
		case strings.Index(v.Target, ":/") == 1:
			m.p.fail(at, "compose takes "+v.Target[:2]+" for a drive of Windows", "give the volume a name of two letters or more")
		case v.Type == ofImage:
			m.imageVolumes.mount(v)
		case beside:
			m.mountBeside(at, name, v)
		case v.Type == types.VolumeTypeBind:
			m.hostPath(at, m.p.Abs(v.Source), v)
		case v.Type == types.VolumeTypeVolume:
			m.volume(at, m.namedVolume(v.Source), v)
		case v.Type == types.VolumeTypeTmpfs && v.Tmpfs != nil:
			m.mount(at, v, option("tmpfs-size", number(v.Tmpfs.Size)), option("tmpfs-mode", strings.TrimPrefix(fmt.Sprintf("%o", v.Tmpfs.Mode), "0")))
		case v.Type == types.VolumeTypeImage && v.Image != nil:
			m.mount(at, v, option("source", v.Source), option("subpath", v.Image.SubPath))
		default:
			m.mount(at, v, option("source", v.Source))
		}
	}
	m.each("tmpfs", "tmpfs", m.Tmpfs...)
	m.each("shm_size", "shm-size", number(m.ShmSize))
	if m.ReadOnly {
		m.flags(m.at("read_only"), "read-only", "read-only-tmpfs=false")
	}
}

func (m mounter) checkOptions(at compose.Place, v types.ServiceVolumeConfig) {
	if v.Bind != nil && v.Bind.SELinux != "" {
		m.p.warn(at, "the options z and Z have no effect", "SELinux labels are not used")
	}
	for _, key := range slices.Concat(otherKeys(v.Bind, "selinux propagation create_host_path"), otherKeys(v.Volume, "nocopy subpath"), otherKeys(v, "type source target read_only bind volume tmpfs image")) {
		m.p.warn(at, "the option "+key+" has no effect", "remove it")
	}
}

func option(name, value string) string {
	if value == "" {
		return ""
	}
	return name + "=" + value
}

// mount adds a mount in the long form. Empty options are left out.
func (m mounter) mount(at compose.Place, v types.ServiceVolumeConfig, options ...string) {
	if options = slices.Concat([]string{"type=" + v.Type}, options, []string{"target=" + v.Target}); v.ReadOnly {
		options = append(options, "readonly")
	}
	if slices.ContainsFunc(options, func(o string) bool { return strings.Contains(o, ",") }) {
		m.p.fail(at, "a path with a comma can't be mounted like this", "rename it")
	}
	m.flags(at, "mount="+strings.Join(slices.DeleteFunc(options, func(o string) bool { return o == "" }), ","))
}

// bind adds a mount in the short form, if its paths allow that.
func (m mounter) bind(at compose.Place, source string, v types.ServiceVolumeConfig, options ...string) {
	if v.Bind != nil && v.Bind.Propagation != "" {
		options = append(options, v.Bind.Propagation)
	}
	if v.ReadOnly {
		options = append(options, "ro")
	}
	if strings.Contains(source+v.Target, ":") {
		m.p.fail(at, "a path with a colon can't be mounted", "rename it")
	}
	m.flags(at, "volume="+strings.TrimSuffix(source+":"+v.Target+":"+strings.Join(options, ","), ":"))
}

// volume mounts a named volume, or an anonymous one.
func (m mounter) volume(at compose.Place, name string, v types.ServiceVolumeConfig) {
	if m.p.isExternal(name) && !slices.Contains(m.volumes, name) {
		m.set(at, cluster, unit.ExternalVolumeKey, name)
	}
	if name != "" {
		m.volumes = append(m.volumes, name)
	}
	v.Type, v.Bind, v.Volume = types.VolumeTypeVolume, nil, cmp.Or(v.Volume, &types.ServiceVolumeVolume{})
	switch {
	case name == "" || v.Volume.Subpath != "":
		m.mount(at, v, option("source", name), option("volume-subpath", v.Volume.Subpath), map[bool]string{true: "volume-nocopy"}[v.Volume.NoCopy])
	case v.Volume.NoCopy:
		m.bind(at, name, v, "nocopy")
	default:
		m.bind(at, name, v)
	}
}

// namedVolume returns what a unit calls the volume of a key.
func (m mounter) namedVolume(key string) string {
	if short, ok := strings.CutPrefix(key, anonymous); ok {
		return compose.ServiceVolumes(m.p.Name) + short
	} else if key == "" {
		return ""
	}
	c, at := m.p.Volumes[key], m.p.At("volumes", key)
	m.xCluster.inherit(key)
	for _, other := range otherKeys(c, "name external driver driver_opts") {
		m.p.noEffect(m.p.At("volumes", key, other), "")
	}
	if c.External {
		return c.Name
	}
	if c.Driver != "" && c.Driver != "local" {
		m.p.fail(m.p.At("volumes", key, "driver"), "there are no volume plugins", "remove it, and write x-cluster: {Copies: 2} for data that survives its machine, or mount the storage on the machines and bind its path")
	}
	name := m.p.own(c.Name)
	if len(c.DriverOpts) == 0 {
		return name
	}
	t := &text{place: at}
	t.set(at, "Volume", "VolumeName", words(name))
	for _, option := range slices.Sorted(maps.Keys(c.DriverOpts)) {
		at := m.p.At("volumes", key, "driver_opts", option)
		if setting, known := map[string]string{"type": "Type", "device": "Device", "o": "Options"}[option]; !known {
			m.p.noEffect(at, "")
		} else if value := c.DriverOpts[option]; strings.ContainsAny(value, "\r\n\\") {
			m.p.fail(at, "it has a line break or a backslash", "write it on one line, with slashes")
		} else {
			t.set(at, "Volume", setting, container.Literal(m.driverOption(key, option, value)))
		}
	}
	file := m.p.Name + "_" + key + ".volume"
	m.p.add(file, "", t)
	return file
}

// isExternal says that a volume is not the project's: the file says so, or it is a neighbour's path.
func (p *project) isExternal(volume string) bool {
	other := paths.ProjectOf(volume)
	return slices.Contains(p.out.ExternalVolumes, volume) || other != "" && other != p.Name && !p.isDeclared(volume)
}

func (p *project) isDeclared(volume string) bool {
	isIt := func(v types.VolumeConfig) bool { return p.own(v.Name) == volume }
	return slices.ContainsFunc(slices.Collect(maps.Values(p.Volumes)), isIt)
}

// leftBehind warns when a volume is new while one of the project is not mounted any more. That is
// what a new name of a volume, a path or a service looks like.
func (p *project) leftBehind() {
	var mounted []string
	for _, s := range p.services {
		for _, name := range slices.Concat(s.volumes, s.imageVolumes.all()) {
			mounted = append(mounted, strings.TrimSuffix(name, ".volume"))
		}
	}
	left := slices.DeleteFunc(slices.Clone(p.request.Volumes), func(name string) bool {
		isOurs := strings.HasPrefix(name, p.Name+"_") || paths.ProjectOf(name) != "" && p.hasUsed(name)
		isOurs = isOurs || implicit.Is(name) && p.hasUsed(name)
		return !isOurs || slices.Contains(mounted, name)
	})
	fresh := slices.DeleteFunc(mounted, func(name string) bool { return slices.Contains(p.request.Volumes, name) })
	if len(left) > 0 && len(fresh) > 0 {
		list := func(names []string) string {
			return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
		}
		p.warn(p.At("services"), "the data in "+list(left)+" is not mounted, and does not move to the new "+list(fresh), "after a rename, go back to the old name, or move it with clusterctl volume export and import")
	}
}

// runsWithout says that the service is running with a mount, and without a setting for it that only
// matters at the first start. To add that now would restart it for nothing.
func (m mounter) runsWithout(mount, setting string) bool {
	now := m.now()
	return now.Active && strings.Contains(now.Text, mount) && !strings.Contains(now.Text, setting)
}

// isFilled says whether a bind mount stands for a named volume, which gets the image's files while it is empty.
func (m mounter) isFilled(v types.ServiceVolumeConfig) bool {
	if v.Volume == nil || v.Volume.NoCopy {
		return false
	}
	if _, beside := besideFile(v); beside {
		return !m.now().Active || !strings.Contains(m.now().Text, ":"+v.Target+":nocopy")
	}
	mount := m.p.Abs(v.Source) + ":" + v.Target
	return !m.runsWithout(mount, mount+":copy")
}

// hostPath mounts a path of the machine.
func (m mounter) hostPath(at compose.Place, source string, v types.ServiceVolumeConfig) {
	if err := run.CheckSource(source); err != nil {
		m.refuseSource(at, source, err)
		return
	}
	if m.isFilled(v) {
		m.bind(at, source, v, "copy")
	} else {
		m.bind(at, source, v)
	}
	top, _, _ := strings.Cut(source[1:], "/")
	if top == "proc" || top == "sys" {
		return
	}
	// With this line nsrun creates a missing directory, as docker does; that is no help for the machine's own files.
	quoted := container.Quote(strings.ReplaceAll(source, "%", "%%"))
	switch {
	case v.Bind == nil || !bool(v.Bind.CreateHostPath) || top == "dev", source == "/etc/localtime":
	case source == "/etc/timezone":
		m.p.decide("machine", "/etc/timezone must exist on the machine, and newer systems lack it; there, set TZ in environment instead")
	case top == "etc" && !paths.IsOwnConfiguration(source):
		m.p.decide("machine", "%s must exist on the machine; docker would create a directory in its place", source)
	case top != "etc" || !m.runsWithout("Volume="+source+":", "RequiresMountsFor="+quoted+"\n"):
		m.set(at, "Unit", "RequiresMountsFor", quoted)
	}
	if !m.global && !m.isFreshPath(source) {
		m.set(at, cluster, "HostPath", quoted)
	}
	if strings.HasPrefix(v.Source, "~") {
		m.p.warn(at, v.Source+" is "+source+" on the machine, after your home directory here", "write the path itself")
	}
}

// credentials matches mount options that have a password or a key, as those of cifs and ceph.
var credentials = regexp.MustCompile(`(?i)(pass|secret|key)[a-z0-9_]*=`)

// driverOption returns a volume's option, with placeholders if it has credentials. Other values stay,
// since the cluster reads from them whether the volume is a bind mount.
func (m mounter) driverOption(volume, option, value string) string {
	if !credentials.MatchString(value) {
		return value
	}
	keys := []string{"volumes", volume, "driver_opts", option}
	hidden := m.p.Trace(option+"="+value, keys...).Replace(func(p model.Part) string {
		return m.arguments.placeholder(m.p.At(keys...), paths.Slug(volume)+"."+p.Variable, p.Text)
	})
	return strings.TrimPrefix(hidden, option+"=")
}
