package run

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Mount reads a value of --mount, docker's long way to write a volume, an image or a
// tmpfs; the result that applies has a Target. What it binds must be there, unlike with --volume.
func (r Reader) Mount(s string) (Volume, Tmpfs, error) {
	m := mountParser{Reader: r, kind: "volume"} // docker's default
	if r.open(s) && !strings.Contains(s, ",") {
		return Volume{Target: s}, Tmpfs{}, nil // the whole value is filled in later
	}
	if strings.Contains(s, `"`) {
		return m.Volume, Tmpfs{}, suggest.Fix("quotes inside are not read", "put the whole value in quotes, and bind a path with a comma in it with --volume")
	}
	for option := range strings.SplitSeq(s, ",") {
		if err := m.option(option); err != nil {
			return m.Volume, Tmpfs{}, err
		}
	}
	return m.finish()
}

// mountParser is a --mount as far as it is read.
type mountParser struct {
	Reader
	Volume
	kind, source string
	tmpfs        []string // options that only a tmpfs has
	exec         bool
	writable     bool // it was asked for: an image is read-only otherwise
}

func (m *mountParser) option(option string) error {
	key, value, given := strings.Cut(option, "=")
	on, known := ParseBool(value)
	if !given {
		on, known = true, true
	}
	switch key {
	case "type":
		m.kind = value
	case "source", "src":
		m.source = value
	case "target", "destination", "dst":
		m.Target = value
	case "subpath", "image-subpath", "volume-subpath":
		m.SubPath = value
	case "tmpfs-size", "size":
		return m.size(value)
	case "tmpfs-mode", "mode":
		if _, err := strconv.ParseUint(value, 8, 12); err != nil && !m.open(value) {
			return suggest.Fix(fmt.Sprintf("option %s: it is not a mode", option), "write for example tmpfs-mode=1777")
		}
		m.tmpfs = append(m.tmpfs, "mode="+value)
	case "bind-propagation":
		return propagation(&m.Volume, value)
	case "volume-opt", "volume-driver":
		return suggest.Fix(fmt.Sprintf("option %s: volumes are directories of this machine", option), "mount the storage with a .mount unit, and bind that directory")
	case "consistency", "relabel": // that is the default, or there is no such thing here
	default:
		err := m.toggle(option, key, on || !known)
		if err == nil && !known {
			return suggest.Fix(fmt.Sprintf("option %s: it is neither true nor false", option), fmt.Sprintf("write %s alone, or %s=false", key, key))
		}
		return err
	}
	return nil
}

func (m *mountParser) size(value string) error {
	if m.open(value) {
		m.tmpfs = append(m.tmpfs, "size="+value)
		return nil
	}
	n, err := ParseSize(value)
	if err != nil {
		return err
	}
	m.tmpfs = append(m.tmpfs, "size="+strconv.FormatUint(n, 10))
	return nil
}

// toggle takes an option that is either on or off.
func (m *mountParser) toggle(option, key string, on bool) error {
	switch key {
	case "readonly", "ro":
		m.ReadOnly, m.writable = on, !on
	case "rw", "readwrite":
		m.ReadOnly, m.writable = !on, on
	case "noexec", "exec":
		m.exec = on == (key == "exec")
		m.NoExec = !m.exec
	case "volume-nocopy":
		m.NoCopy = on
	case "nosuid", "nodev", "idmap", "notmpcopyup", "z", "Z":
		if !on {
			return suggest.Fix(fmt.Sprintf("option %s: this is always the case", option), "leave it out")
		}
	case "bind-nonrecursive":
		if on {
			return suggest.Fix(fmt.Sprintf("option %s: mounts below the directory are always included", option), "bind a directory without mounts")
		}
	case "U", "chown":
		m.Own = on
	case "O":
		return propagation(&m.Volume, key)
	default:
		if m.open(option) {
			return nil
		}
		return suggest.Fix(fmt.Sprintf("option %s is not supported", option), "the choices are type, source, target, readonly, noexec, subpath and, for a tmpfs, tmpfs-size and tmpfs-mode")
	}
	return nil
}

// finish puts the options together, which may come in any order.
func (m *mountParser) finish() (Volume, Tmpfs, error) {
	fail := func(what, fix string) (Volume, Tmpfs, error) {
		return m.Volume, Tmpfs{}, suggest.Fix(what, fix)
	}
	switch {
	case m.Target == "":
		return fail("it has no target path in the container", "write target=/DIR")
	case m.SubPath != "" && m.kind != "image" && m.source == "":
		return fail("option subpath needs a source", "write source=VOLUME, or take subpath out")
	case m.kind != "image" && slices.Contains(strings.Split(m.SubPath, "/"), ".."):
		return fail(fmt.Sprintf("subpath %s has .. in it", m.SubPath), "write a path inside the volume, such as a/b")
	case m.kind == "tmpfs" && m.source != "":
		return fail("a tmpfs has no source", "take source= out")
	case m.kind == "tmpfs":
		if m.ReadOnly {
			m.tmpfs = append(m.tmpfs, "ro")
		}
		if m.exec {
			m.tmpfs = append(m.tmpfs, "exec")
		}
		return Volume{}, Tmpfs{Target: m.Target, Options: strings.Join(m.tmpfs, ",")}, m.checkTarget(m.Target)
	case m.kind != "bind" && m.kind != "volume" && m.kind != "image":
		return fail(fmt.Sprintf("type %s is not supported", m.kind), "the choices are bind, volume, image and tmpfs")
	case len(m.tmpfs) > 0:
		return fail(fmt.Sprintf("%s needs type=tmpfs", m.tmpfs[0]), "take it out")
	case m.kind == "image":
		err := m.image()
		return m.Volume, Tmpfs{}, err
	case m.kind == "bind" && !path.IsAbs(m.source) && !m.open(m.source):
		return fail("the source of a bind mount must be an absolute path", "write source=/PATH")
	case m.kind == "volume" && m.source != "" && !IsName(m.source) && !m.open(m.source):
		return fail(fmt.Sprintf("source=%s: it is not the name of a volume", m.source), "to bind a path write type=bind")
	}
	m.SubPath = path.Join("/", m.SubPath)[1:] // podman's begins with a slash
	if m.kind == "bind" {
		m.Source, m.Exists, m.NoCopy = m.source, true, true
		if err := m.checkSource(m.source); err != nil {
			return m.Volume, Tmpfs{}, err
		}
	} else {
		m.Name = m.source
	}
	return m.Volume, Tmpfs{}, m.checkBound(m.Volume)
}

// image finishes a mount of an image.
func (m *mountParser) image() error {
	switch {
	case m.source == "":
		return suggest.Fix("it does not say which image", "write source=IMAGE")
	case m.Own || m.Slave:
		return suggest.Fix("an image has no owner to change and no mounts below it", "take U and bind-propagation out")
	}
	m.Volume.Image, m.ReadOnly = m.source, !m.writable
	if err := m.Reader.Image(m.source); err != nil {
		return fmt.Errorf("source=%s: %w", m.source, err)
	}
	return m.checkTarget(m.Target)
}
