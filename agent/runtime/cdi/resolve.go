package cdi

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	library "tags.cncf.io/container-device-interface/pkg/cdi"
	specs "tags.cncf.io/container-device-interface/specs-go"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/run"
)

// Resolve returns the edits of the named devices, from the CDI files in dirs; a later directory
// wins. A name with - in front is left out if there is no such device. Broken files are warnings.
func Resolve(dirs, names []string) (runtime.Edits, error) {
	cache, err := library.NewCache(library.WithAutoRefresh(false), library.WithSpecDirs(dirs...))
	if err != nil {
		return runtime.Edits{}, fmt.Errorf("read CDI files: %w", err)
	}
	var all edits
	broken := cache.GetErrors()
	for _, file := range slices.Sorted(maps.Keys(broken)) {
		all.Warnings = append(all.Warnings, fmt.Sprintf("CDI file %s: %s", file, strings.Join(strings.Fields(errors.Join(broken[file]...).Error()), " ")))
	}
	added := map[*specs.ContainerEdits]bool{}
	for _, name := range names {
		name, optional := strings.CutPrefix(name, "-")
		d := cache.GetDevice(name)
		if d == nil && optional {
			continue
		}
		if d == nil {
			return runtime.Edits{}, fmt.Errorf("find device %s: the CDI files in %s describe %s; %s", name, strings.Join(dirs, " and "),
				cmp.Or(strings.Join(cache.ListDevices(), ", "), "no device"),
				strings.Join(append(all.Warnings, "write its file with the vendor's tool, such as nvidia-ctk cdi generate"), "; "))
		}
		for _, e := range []*specs.ContainerEdits{&d.GetSpec().ContainerEdits, &d.ContainerEdits} {
			if added[e] {
				continue
			}
			added[e] = true
			if err := all.add(e); err != nil {
				return runtime.Edits{}, fmt.Errorf("apply device %s of %s: %w", name, d.GetSpec().GetPath(), err)
			}
		}
	}
	return runtime.Edits(all), nil
}

type edits runtime.Edits

// add adds the edits of a file or a device. A node or mount replaces an earlier one at its path.
func (all *edits) add(e *specs.ContainerEdits) error {
	if e.IntelRdt != nil {
		return errors.New("intelRdt is not supported; take it out")
	}
	if len(e.NetDevices) > 0 {
		return errors.New("netDevices are not supported; take them out, and use --network=host")
	}
	all.Env = append(all.Env, e.Env...)
	for _, gid := range e.AdditionalGIDs {
		if gid != 0 && !slices.Contains(all.Groups, gid) { // CDI says that 0 is ignored
			all.Groups = append(all.Groups, gid)
		}
	}
	for _, n := range e.DeviceNodes {
		d, err := device(n)
		if err != nil {
			return fmt.Errorf("node %s: %w", cmp.Or(n.HostPath, n.Path), err)
		}
		all.Devices = append(slices.DeleteFunc(all.Devices, func(had runtime.Device) bool { return had.Target == d.Target }), d)
	}
	for _, m := range e.Mounts {
		if err := all.addMount(m); err != nil {
			return fmt.Errorf("mount %s: %w", m.ContainerPath, err)
		}
	}
	for _, h := range e.Hooks {
		hook := runtime.Hook{Stage: runtime.Stage(h.HookName), Path: h.Path, Args: h.Args, Env: h.Env}
		if h.Timeout != nil {
			if hook.Timeout = time.Duration(*h.Timeout) * time.Second; hook.Timeout <= 0 {
				return fmt.Errorf("%s: its timeout is %d; write a number of seconds above 0", hook, *h.Timeout)
			}
		}
		all.Hooks = append(all.Hooks, hook)
	}
	return nil
}

// device finds a node on the machine. Numbers that differ from the machine's are from before a
// reboot or a new driver, and may be another device's by now.
func device(n *specs.DeviceNode) (runtime.Device, error) {
	const stale = "load its driver, and generate the file again"
	d := runtime.Device{Source: cmp.Or(n.HostPath, n.Path), Target: n.Path}
	var st unix.Stat_t
	if err := unix.Stat(d.Source, &st); err != nil {
		return d, fmt.Errorf("%w; %s", err, stale)
	}
	kind := map[uint32]string{unix.S_IFCHR: "c", unix.S_IFBLK: "b"}[st.Mode&unix.S_IFMT]
	major, minor := int64(unix.Major(uint64(st.Rdev))), int64(unix.Minor(uint64(st.Rdev)))
	switch {
	case kind == "":
		return d, errors.New("it is neither a character nor a block device; describe it as a mount")
	case n.Type != "" && strings.Replace(n.Type, "u", "c", 1) != kind, n.Major != 0 && (n.Major != major || n.Minor != minor):
		return d, fmt.Errorf("on this machine it is %s %d:%d, which is not what the file says; %s", kind, major, minor, stale)
	}
	if n.Permissions != "" {
		d.NoRead, d.NoWrite = !strings.Contains(n.Permissions, "r"), !strings.Contains(n.Permissions, "w")
	}
	has := runtime.Ownership{UID: st.Uid, GID: st.Gid, Mode: st.Mode & 0o777}
	wants := runtime.Ownership{UID: *cmp.Or(n.UID, &has.UID), GID: *cmp.Or(n.GID, &has.GID), Mode: has.Mode}
	if n.FileMode != nil {
		wants.Mode = uint32(n.FileMode.Perm())
	}
	if wants != has {
		d.Ownership = &wants
	}
	return d, nil
}

func (all *edits) addMount(m *specs.Mount) error {
	all.Volumes = slices.DeleteFunc(all.Volumes, func(v runtime.Volume) bool { return v.Target == m.ContainerPath })
	all.Tmpfs = slices.DeleteFunc(all.Tmpfs, func(t runtime.Tmpfs) bool { return t.Target == m.ContainerPath })
	bind := m.Type == "bind" || slices.Contains(m.Options, "bind") || slices.Contains(m.Options, "rbind")
	if m.Type == "tmpfs" && !bind {
		t, err := run.Reader{}.Tmpfs(m.ContainerPath + ":" + strings.Join(append([]string{"exec"}, m.Options...), ","))
		all.Tmpfs = append(all.Tmpfs, runtime.Tmpfs(t))
		return err
	}
	if !bind && m.Type != "" {
		return fmt.Errorf("type %s is not supported; the choices are bind and tmpfs", m.Type)
	}
	if !strings.HasPrefix(m.HostPath, "/") {
		return fmt.Errorf("hostPath %s does not begin with a slash; write the whole path", m.HostPath)
	}
	if err := unix.Access(m.HostPath, unix.F_OK); err != nil {
		return fmt.Errorf("%s: %w; after an update of the driver, generate the file again", m.HostPath, err)
	}
	v := runtime.Volume{Source: m.HostPath, Target: m.ContainerPath, Exists: true}
	for _, option := range m.Options {
		switch option {
		case "ro", "rw":
			v.ReadOnly = option == "ro"
		case "noexec", "exec":
			v.NoExec = option == "noexec"
		case "slave", "rslave", "private", "rprivate":
			v.Slave = strings.HasSuffix(option, "slave")
		case "bind", "rbind", "nosuid", "nodev": // every volume has these
		default:
			return fmt.Errorf("option %s is not supported; the choices are ro, rw, noexec, nosuid, nodev, bind, rbind, rprivate and rslave", option)
		}
	}
	all.Volumes = append(all.Volumes, v)
	return nil
}
