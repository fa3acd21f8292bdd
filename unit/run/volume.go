package run

import (
	"fmt"
	"path"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// Volume is what the container gets to see of the machine's files. It has a Source
// or a Name, or is an Image; a volume without any of them is new, and the container's own.
type Volume struct {
	Source string // a path of the machine, as it was written: it may begin with a dot
	Name   string // of a volume that is kept
	Target string // where it is in the container

	Image   string // whose files the container sees; what it writes there is lost with the container
	SubPath string // the part of the Source, volume or Image that it sees; empty: all of it

	ReadOnly bool
	NoExec   bool
	Slave    bool // what the machine mounts below it later appears in the container, too
	Shared   bool // asked for with Slave; see [CheckShared]
	Own      bool // everything in it is given to the container's user
	NoCopy   bool // a volume that is empty is not filled with what the image has there
	Copy     bool // a Source that is empty is filled, as a volume is
	Exists   bool // Source must be there; otherwise a directory is made
	There    bool // each container has it anyway, for itself: nothing has to be done
}

// cgroups is where cgroups are mounted. Images with systemd inside are run with -v
// /sys/fs/cgroup:/sys/fs/cgroup:ro, as old versions of docker gave them none.
const cgroups = "/sys/fs/cgroup"

// Volume reads a value of --volume: [FROM:]TO[:OPTIONS].
func (r Reader) Volume(s string) (Volume, error) {
	part := strings.Split(s, ":")
	if len(part) == 1 {
		return Volume{Target: s}, r.checkTarget(s)
	}
	if len(part) > 3 && r.open(s) {
		return Volume{}, nil // the colons may be part of what is filled in
	}
	if len(part) > 3 || part[0] == "" || part[1] == "" {
		return Volume{}, suggest.Fix("it needs a source and a target", "write FROM:TO or FROM:TO:ro")
	}
	v := Volume{Target: part[1]}
	if path.Clean(part[0]) == cgroups && path.Clean(part[1]) == cgroups {
		return Volume{Target: cgroups, There: true}, nil
	}
	if err := r.source(&v, part[0]); err != nil {
		return v, err
	}
	if len(part) == 3 {
		for option := range strings.SplitSeq(part[2], ",") {
			if err := r.volumeOption(&v, option); err != nil {
				return v, err
			}
		}
	}
	return v, r.checkBound(v)
}

// source reads where a volume comes from: a path, or the name of a volume.
func (r Reader) source(v *Volume, from string) error {
	switch {
	case from[0] == '/' || from[0] == '.' || r.open(from):
		v.Source = from
		return r.checkSource(from)
	case !IsName(from):
		return suggest.Fix(fmt.Sprintf("%q is neither a path that begins with a slash nor the name of a volume", from), "write /PATH:/DIR or NAME:/DIR, a name of two or more letters, digits and _.-")
	}
	v.Name = from
	return nil
}

func (r Reader) volumeOption(v *Volume, option string) error {
	switch option {
	case "ro":
		v.ReadOnly = true
	case "noexec":
		v.NoExec = true
	case "nocopy":
		v.NoCopy = true
	case "copy":
		v.Copy = true
	case "U":
		v.Own = true
	// These are the defaults. The labels of z and Z are SELinux's, which is not used here.
	case "", "rw", "z", "Z", "exec", "rbind", "nodev", "nosuid", "idmap", "cached", "delegated", "consistent":
	default:
		if r.open(option) {
			return nil
		}
		return propagation(v, option)
	}
	return nil
}

// propagation reads what is to become of later mounts, and knows why the options
// that are left are not supported.
func propagation(v *Volume, option string) error {
	switch option {
	case "private", "rprivate":
		v.Slave, v.Shared = false, false
	case "slave", "rslave":
		v.Slave, v.Shared = true, false
	case "shared", "rshared":
		v.Slave, v.Shared = true, true
	case "O":
		return suggest.Fix("option O: overlays on volumes are not supported", "copy the directory, or bind it read-only: ro")
	case "dev":
		return suggest.Fix("option dev: device files don't work in a volume", "name each with --device")
	case "suid":
		return suggest.Fix("option suid: setuid files of the machine are not honoured", "leave it out")
	default:
		return suggest.Fix(fmt.Sprintf("option %q is not known", option), "the choices are ro, rw, noexec, nocopy, rslave and U")
	}
	return nil
}

// CheckShared says whether a container with these added capabilities can have a volume with shared
// propagation. Mounts pass only from the machine to a container. For a container that can't mount
// anything, that is all that shared means.
func CheckShared(capAdd []string) error {
	for _, name := range capAdd {
		if name = strings.TrimPrefix(strings.ToUpper(name), "CAP_"); name == "SYS_ADMIN" || name == "ALL" {
			return suggest.Fix("option shared: what a container mounts with SYS_ADMIN never appears on the machine", "mount it there with a .mount unit or a plain service, and write rslave")
		}
	}
	return nil
}

// Tmpfs is an empty directory in memory.
type Tmpfs struct{ Target, Options string }

// tmpfsOptions are those of tmpfs(5) and of the mount. The kernel looks at their
// values.
const tmpfsOptions = " ro rw exec noexec suid nosuid dev nodev size mode uid gid nr_blocks nr_inodes huge mpol noswap inode32 inode64 quota usrquota grpquota "

// Tmpfs reads a value of --tmpfs: DIR[:OPTIONS].
func (r Reader) Tmpfs(s string) (Tmpfs, error) {
	target, options, _ := strings.Cut(s, ":")
	var taken []string
	for option := range strings.SplitSeq(options, ",") {
		name, _, _ := strings.Cut(option, "=")
		switch {
		case option == "" || option == "notmpcopyup": // that is the default
		case strings.Contains(tmpfsOptions, " "+name+" ") || r.open(option):
			taken = append(taken, option)
		default:
			return Tmpfs{}, suggest.Fix(fmt.Sprintf("option %q is not supported", option), "the choices are size=, mode=, uid=, gid=, ro and exec, and it is empty at the start")
		}
	}
	return Tmpfs{Target: target, Options: strings.Join(taken, ",")}, r.checkTarget(target)
}

// checkTarget is [CheckTarget] for what is known already.
func (r Reader) checkTarget(target string) error {
	if r.open(target) {
		return nil
	}
	return CheckTarget(target)
}

// checkBound is [CheckBound] for what is known already.
func (r Reader) checkBound(v Volume) error {
	if r.open(v.Target) {
		return nil
	}
	return CheckBound(v.Source, v.Target, v.ReadOnly)
}

// checkSource is [CheckSource] for what is known already. A path that begins with a
// dot is judged once it is known what it is relative to.
func (r Reader) checkSource(source string) error {
	if r.open(source) || !path.IsAbs(source) {
		return nil
	}
	return CheckSource(source)
}

// Device is a device of the machine, or a directory of them.
type Device struct {
	Source          string // a path, or a CDI name: see [IsCDIName]
	Target          string // empty for a CDI name
	Optional        bool   // it is left out where the machine doesn't have it
	NoRead, NoWrite bool
}

// Device reads a value of --device: FROM[:TO[:rwm]] or a CDI name, with podman's - in front of a
// device that need not be there.
func (r Reader) Device(s string) (Device, error) {
	rest, optional := strings.CutPrefix(s, "-")
	if IsCDIName(rest) {
		return Device{Source: rest, Optional: optional}, nil
	}
	part := strings.Split(rest, ":")
	d := Device{Source: part[0], Target: part[0], Optional: optional}
	access := ""
	switch {
	case len(part) == 2 && part[1] != "" && part[1][0] != '/' && !r.open(part[1]):
		access = part[1]
	case len(part) == 2:
		d.Target = part[1]
	case len(part) == 3:
		d.Target, access = part[1], part[2]
	}
	switch {
	case r.open(s):
		return d, nil
	case !strings.HasPrefix(rest, "/") && strings.Contains(rest, "/") && strings.Contains(rest, "="): // vendor.com/class=name
		return d, suggest.Fix("it is not a name of the Container Device Interface", "write VENDOR/CLASS=NAME, as in nvidia.com/gpu=all")
	case len(part) > 3 || !strings.HasPrefix(d.Source, "/dev/") || d.Target == "":
		return d, suggest.Fix("it is not a device", "write its path, as in /dev/net/tun, or /dev/A:/dev/B; put - in front if it is optional")
	case access == "":
	case strings.Trim(access, "rwm") != "":
		return d, suggest.Fix(fmt.Sprintf("access %s is not known", access), "write r, w or rw")
	default: // m allows mknod(2) of a node that is there already
		d.NoRead, d.NoWrite = !strings.Contains(access, "r"), !strings.Contains(access, "w")
	}
	switch name := OwnDevice(d.Target); {
	case name != "" && d.Target == d.Source:
		return d, suggest.Fix(fmt.Sprintf("%s: each container has its own", d.Source), "leave it out")
	case name != "":
		return d, suggest.Fix(fmt.Sprintf("%s: %s is reserved in the container", d.Target, name), fmt.Sprintf("choose another path: --device=%s:/dev/NAME", d.Source))
	}
	return d, r.checkTarget(d.Target)
}
