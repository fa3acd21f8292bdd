package rename

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
)

// object is something that nsrun knows by name.
type object struct {
	kind kind
	name string
}

type kind string

const (
	aContainer kind = "container" // or a pod
	aVolume    kind = "volume"
	aNetwork   kind = "network"
)

func hasVariable(name string) string {
	return name + " has a variable, so --as can't tell what it names"
}

const noVariable = "write the name itself; a drop-in in an overlay directory can change it"

// defineDefault notes the name that a Quadlet file gives to what it makes, unless it has a key for that.
func (r *renamer) defineDefault() {
	for _, q := range unit.Quadlets {
		if k := kindOfSection(q.Section); k != "" && slices.Contains(r.file.Sections(), q.Section) {
			name := "systemd-" + strings.TrimSuffix(r.name.Prefix(), q.Ending)
			if strings.Contains(string(r.name), "@") {
				name += "_%i"
			}
			r.made[object{k, name}] = true
		}
	}
}

func kindOfSection(section string) kind {
	return map[string]kind{"Container": aContainer, "Pod": aContainer, "Volume": aVolume, "Network": aNetwork}[section]
}

// makes says whether the directory makes an object, which may be an instance's.
func (r *renamer) makes(k kind, short string) bool {
	short = r.fixed(short)
	if r.made[object{k, short}] {
		return true
	}
	for o := range r.made {
		if before, _, varies := strings.Cut(o.name, "%i"); varies && o.kind == k && before != "" {
			if ok, _ := path.Match(strings.ReplaceAll(o.name, "%i", "?*"), short); ok {
				return true
			}
		}
	}
	return false
}

// noteExternal keeps a volume from being renamed: all copies of the directory share it.
func (r *renamer) noteExternal(volume string) string {
	volume = r.fixed(volume)
	r.external[volume] = true
	r.ownExternal = append(r.ownExternal, volume)
	return volume
}

// define renames an object that the unit makes.
func (r *renamer) define(k kind, short string) string {
	if volume := r.fixed(short); k == aVolume && r.external[volume] {
		if !slices.Contains(r.ownExternal, volume) {
			r.fail("another file says that the volume "+volume+" is external",
				"add "+unit.ExternalVolumeKey+"="+volume+" to [X-Cluster] here, too")
		}
		delete(r.made, object{k, volume}) // the line may have come before ExternalVolume=
		return volume
	}
	r.made[object{k, r.fixed(short)}] = true
	name := scope.Object(r.set, r.fixed(short))
	switch {
	case strings.Contains(short, "$"):
		r.fail(hasVariable(short), noVariable)
	case len(name) > objectMax:
		r.fail(tooLong("the "+string(k)+"'s name", name, objectMax), shorter)
	}
	return name
}

// use renames an object that the unit refers to, by its name or by its Quadlet file. One of
// another directory is refused: all copies of this one would meet there.
func (r *renamer) use(k kind, short string) string {
	isFile := container.IsQuadlet(short)
	switch {
	case strings.Contains(short, "$"):
		r.fail(hasVariable(short), noVariable)
	case isFile && r.owns(r.fixed(short)):
		return scope.Name(r.set, r.fixed(short))
	case !isFile && (k == aVolume || r.makes(k, short)): // a volume is made by its first use
		return r.define(k, short)
	default:
		r.fail("no file of this directory makes the "+string(k)+" "+short+", so every copy of the directory would share it", "add the file that makes it; units of other applications are reached by their published ports")
	}
	return short
}

// quadletFlags are the keys of Quadlet files that mean the same as a flag of run.
var quadletFlags = map[string]string{"Volume": "volume", "Network": "network", "Pod": "pod", "Secret": "secret", "Rootfs": "rootfs"}

// quadletSetting renames a setting of [Container] or one of its siblings.
func (r *renamer) quadletSetting() string {
	bare := func(change func(string) string) string { return container.ChangeBare(r.Value, change) }
	if flag := quadletFlags[r.Key]; flag != "" {
		return bare(func(value string) string { return r.flag(flag, value) })
	}
	switch r.Key {
	case "ContainerName", "PodName", "VolumeName", "NetworkName":
		return bare(func(short string) string { return r.define(kindOfSection(r.Section), short) })
	case "ServiceName":
		return bare(func(short string) string { return scope.Name(r.set, short) })
	case "Image":
		return bare(r.image)
	case "EnvironmentFile", "SeccompProfile":
		return bare(r.beside)
	case "Device":
		return bare(r.paths)
	case "NetworkAlias", "HostName": // names on the set's own networks, which its programs know
		return r.fixed(r.Value)
	case "Mount":
		return container.ChangeWords(r.Value, func(words []string) {
			for i := range words {
				words[i] = r.mount(words[i])
			}
		})
	case "PodmanArgs":
		if kindOfSection(r.Section) == aContainer {
			return container.ChangeWords(r.Value, func(words []string) { changeFlags(words, r.flag) })
		}
	}
	return r.Value
}

// flag returns the new value of a flag of run.
func (r *renamer) flag(name, value string) string {
	first, rest, more := strings.Cut(value, ":")
	if more {
		rest = ":" + rest
	}
	switch name {
	case "name":
		return r.define(aContainer, value)
	case "volume":
		switch {
		case isPath(first) && !more:
		case isPath(first):
			return r.beside(first) + rest
		default:
			return r.use(aVolume, first) + rest
		}
	case "mount":
		return r.mount(value)
	case "network":
		return r.network(first, rest)
	case "ipc", "pid", "uts":
		if first == "container" && more {
			return first + ":" + r.use(aContainer, rest[1:])
		}
	case "link":
		if !more {
			rest = ":" + r.fixed(first)
		}
		return r.use(aContainer, first) + rest
	case "pod", "volumes-from":
		return r.use(aContainer, first) + rest
	case "alias":
		return scope.Name(r.set, r.fixed(value))
	case "network-alias", "hostname":
		return r.fixed(value)
	case "secret":
		return r.secret(value)
	case "env-file", "label-file", "cidfile", "rootfs":
		return r.paths(value)
	}
	return value
}

// network renames a value of --network; options begin with their colon.
func (r *renamer) network(name, options string) string {
	switch {
	case slices.Contains([]string{"host", "none", "bridge", "default", "podman", "pasta", "slirp4netns"}, name):
		return name + options
	case name == "ns":
		r.fail("a container in another network namespace would not find the application's own units by name", "use a .network file, or Network=host")
		return name + options
	case name == "container" && options != "":
		return name + ":" + r.use(aContainer, options[1:])
	}
	return r.use(aNetwork, name) + options
}

// image renames the name of an .image file of the directory.
func (r *renamer) image(image string) string {
	if image = r.fixed(image); strings.HasSuffix(image, ".image") && r.owns(image) {
		return scope.Name(r.set, image)
	}
	return image
}

// mount renames a value of --mount.
func (r *renamer) mount(value string) string {
	if strings.HasPrefix(value, "$") {
		r.fail(hasVariable(value), noVariable)
	}
	return changeMountSource(value, func(kind, source string) string {
		switch {
		case kind == "image":
			return r.image(source)
		case kind == "bind" || isPath(source):
			return r.beside(source)
		}
		return r.use(aVolume, source)
	})
}

// changeMountSource changes the source in a value of --mount, given the mount's type.
func changeMountSource(value string, change func(kind, source string) string) string {
	options, kind := strings.Split(value, ","), "volume"
	for _, option := range options {
		if given, ok := strings.CutPrefix(option, "type="); ok {
			kind = given
		}
	}
	for i, option := range options {
		if key, source, _ := strings.Cut(option, "="); (key == "source" || key == "src") && source != "" {
			options[i] = key + "=" + change(kind, source)
		}
	}
	return strings.Join(options, ",")
}
