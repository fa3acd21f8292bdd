package imagemount

import (
	"bytes"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/bundle"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/volume/implicit"
)

// The added mounts are ordinary settings, listed under a comment at the end of the user's text. A
// command can't be continued there, so it gets its flags in place, and the list repeats them as
// comments. No line of the user's changes its number. Stored texts have this form, so it must not change.
const (
	header        = "\n# clusterctl has added these mounts for the VOLUME paths of the image:\n"
	quadletHeader = "[" + container.Section + "]\n"
	quadletKey    = "Volume="
	runFlag       = "--volume="
	comment       = "# "
)

var (
	plainPath = lazy.Regexp(`^/[\w@+./-]+$`)
	runVerb   = lazy.Regexp(`\b(docker|podman|nsrun)\b.*?\srun\b`)
)

// Mount is a volume at a path of a container. The volume may have specifiers.
type Mount struct{ Volume, Path string }

func (m Mount) String() string { return m.Volume + ":" + m.Path }

// IsPlainPath says that a path needs no quotes or escapes in a unit. An image's author may have written anything.
func IsPlainPath(path string) bool { return plainPath().MatchString(path) }

// Of returns the mount of a unit's implicit volume for a path. That of a template or an instance has %i.
func Of(name unit.Name, path string) Mount {
	if _, isInstance := name.Template(); isInstance || name.IsTemplate() {
		return Mount{implicit.OfReplica(name.Prefix()+"@", "%i", path), path}
	}
	return Mount{implicit.Name(string(name), path), path}
}

// ForInstances returns the mount of an instance's implicit volume as a template has to write it.
func (m Mount) ForInstances(name unit.Name) Mount {
	if instance, _ := name.Instance(); instance != "" {
		m.Volume = strings.Replace(m.Volume, "."+instance+"..", ".%i..", 1)
	}
	return m
}

// Add returns a text with further mounts, whose paths are plain. It returns the text unchanged if it
// finds no place for them.
func Add(name unit.Name, text []byte, mounts []Mount) []byte {
	if len(mounts) == 0 {
		return text
	}
	usage := UsageOf(name, text)
	own, files := bundle.Cut(text)
	list := header
	prefix := comment
	if usage.IsQuadlet {
		list += quadletHeader
		prefix = ""
	} else {
		own = withFlags(name, own, flagsOf(mounts))
	}
	var paths []string
	for _, m := range mounts {
		list += prefix + usage.Setting(m) + "\n"
		paths = append(paths, m.Path)
	}
	next := bundle.Append(slices.Concat(own, []byte(list)), files)
	if len(UsageOf(name, next).Uncovered(paths)) > 0 {
		return text
	}
	return next
}

func flagsOf(mounts []Mount) (flags []byte) {
	for _, m := range mounts {
		flags = append(flags, " "+runFlag+m.String()...)
	}
	return flags
}

// withFlags puts flags after the word run of the main command.
func withFlags(name unit.Name, text, flags []byte) []byte {
	f, err := unit.Parse(string(name), text)
	if err != nil {
		return text
	}
	command, _ := f.Last("Service", "ExecStart")
	lines := slices.Collect(bytes.Lines(text))
	start := len(bytes.Join(lines[:min(max(command.Line-1, 0), len(lines))], nil))
	verb := runVerb().FindIndex(text[start:])
	if verb == nil {
		return text
	}
	end := start + verb[1]
	return slices.Concat(text[:end], flags, text[end:])
}

// Cut takes a text apart into what [Add] was given.
func Cut(text []byte) (own []byte, mounts []Mount) {
	before, rest, found := bytes.CutLast(text, []byte(header))
	if !found {
		return text, nil
	}
	rest, isQuadlet := bytes.CutPrefix(rest, []byte(quadletHeader))
	prefix := comment + runFlag
	if isQuadlet {
		prefix = quadletKey
	}
	for line := range bytes.Lines(rest) {
		value, isListed := strings.CutPrefix(strings.TrimSuffix(string(line), "\n"), prefix)
		volume, path, _ := strings.Cut(value, ":")
		if !isListed || !implicit.Is(volume) || !IsPlainPath(path) {
			break
		}
		mounts = append(mounts, Mount{volume, path})
		rest = rest[len(line):]
	}
	if len(mounts) == 0 {
		return text, nil
	}
	if !isQuadlet {
		before = bytes.Replace(before, flagsOf(mounts), nil, 1)
	}
	return slices.Concat(before, rest), mounts
}
