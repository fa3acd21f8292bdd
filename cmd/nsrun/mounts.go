package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/image/starttimeout"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	docker "github.com/clusterd/clusterd/unit/run"
)

// mounts reads --volume, --tmpfs, --mount and --device.
func (o *runOptions) mounts(dir *runtime.Dir) error {
	s := &o.spec
	if err := o.parseMounts(); err != nil {
		return usageError{err}
	}
	if err := o.shared(dir); err != nil {
		return err
	}
	if err := o.addCDIDevices(); err != nil {
		return err
	}
	if err := o.imageVolumes(dir); err != nil {
		return err
	}
	for i, v := range s.Volumes {
		if v.Source != "" {
			continue
		}
		if v.Name == "" {
			v.Name, v.Made = store.NewID(), true
		}
		var err error
		v.Name, err = dir.Volumes().Find(v.Name)
		if err != nil {
			return err
		}
		v.Source = dir.Volumes().Dir(v.Name)
		if !o.explain && !v.Made {
			awaitHold(dir, v.Name)
			if err := dir.VolumeLocks().CheckUnlocked(v.Name); err != nil {
				return err
			}
			if _, err := dir.Volumes().Ensure(v.Name); err != nil {
				return err
			}
			dir.Volumes().ForgetSeed(v.Name)
		}
		s.Volumes[i] = v
	}
	if err := s.PrepareVolumes(!o.explain); err != nil {
		return err
	}
	s.RootOverlay = s.RootOverlay || s.RootFS != "" && !runtime.Root() && o.placesMissing()
	var err error
	s.Devices, err = runtime.PrepareDevices(s.Devices, s.HostIDs || s.Network == runtime.NetworkHost)
	return err
}

// awaitHold returns once a volume is not held. clusterd holds back the starts that it makes; this is for
// those of a timer, a pod or a dependency, which nothing would repeat after a failure.
func awaitHold(dir *runtime.Dir, volume string) {
	if !dir.Volumes().IsHeld(volume) {
		return
	}
	fmt.Fprintf(os.Stderr, "nsrun: waiting for volume %s: it is new, and its name may have backups; see clusterctl status\n", volume)
	for timeout := starttimeout.New(); dir.Volumes().IsHeld(volume); time.Sleep(100 * time.Millisecond) {
		timeout.Extend()
	}
}

// placesMissing says whether a directory that the container needs isn't there in the root
// directory, and we may not make it, as in a system that root has unpacked. A layer over it
// may have it.
func (o *runOptions) placesMissing() bool {
	targets := []string{"/dev", "/proc", "/sys", o.spec.WorkDir}
	for _, v := range o.spec.Volumes {
		targets = append(targets, v.Target)
	}
	for _, t := range o.spec.Tmpfs {
		targets = append(targets, t.Target)
	}
	return slices.ContainsFunc(targets, func(target string) bool {
		at := filepath.Join(o.spec.RootFS, target)
		if unix.Access(at, unix.F_OK) != unix.ENOENT {
			return false
		}
		for unix.Access(at, unix.F_OK) == unix.ENOENT {
			at = filepath.Dir(at)
		}
		return unix.Access(at, unix.W_OK) != nil
	})
}

// parseMounts reads what the flags say, without a look at the machine.
func (o *runOptions) parseMounts() error {
	s, read := &o.spec, docker.Reader{}
	for _, arg := range o.volumes {
		v, err := read.Volume(arg)
		if err = cmp.Or(err, o.addVolume(v)); err != nil {
			return fmt.Errorf("--volume=%s: %w", arg, err)
		}
	}
	for _, arg := range o.tmpfs {
		t, err := read.Tmpfs(arg)
		if err != nil {
			return fmt.Errorf("--tmpfs=%s: %w", arg, err)
		}
		s.Tmpfs = append(s.Tmpfs, runtime.Tmpfs(t))
	}
	for _, arg := range o.mountings {
		v, t, err := read.Mount(arg)
		if t.Target != "" {
			s.Tmpfs = append(s.Tmpfs, runtime.Tmpfs(t))
		} else {
			err = cmp.Or(err, o.addVolume(v))
		}
		if err != nil {
			return fmt.Errorf("--mount=%s: %w", arg, err)
		}
	}
	for _, arg := range o.devices {
		d, err := read.Device(arg)
		if err != nil {
			return fmt.Errorf("--device=%s: %w", arg, err)
		}
		if docker.IsCDIName(d.Source) {
			o.cdiNames = append(o.cdiNames, arg)
			continue
		}
		s.Devices = append(s.Devices, runtime.Device{Source: d.Source, Target: d.Target, Optional: d.Optional, NoRead: d.NoRead, NoWrite: d.NoWrite})
	}
	return nil
}

// addVolume adds a volume that is asked for. A path that begins with a dot is
// relative to the working directory.
func (o *runOptions) addVolume(v docker.Volume) error {
	if v.There {
		return nil
	}
	if v.Image != "" {
		o.spec.Images = append(o.spec.Images, runtime.ImageMount{Image: v.Image, SubPath: v.SubPath, Target: v.Target, ReadOnly: v.ReadOnly, NoExec: v.NoExec})
		return nil
	}
	if err := docker.CheckShared(o.spec.CapAdd); v.Shared && err != nil {
		return err
	}
	if strings.HasPrefix(v.Source, ".") {
		abs, err := filepath.Abs(v.Source)
		if err != nil {
			return err
		}
		v.Source = abs
	}
	o.spec.Volumes = append(o.spec.Volumes, runtime.Volume{
		Source: v.Source, Name: v.Name, SubPath: v.SubPath, Target: v.Target, ReadOnly: v.ReadOnly, NoExec: v.NoExec,
		Slave: v.Slave, Exists: v.Exists, Fill: (v.Source == "" || v.Copy) && !v.NoCopy, Own: v.Own,
	})
	return nil
}
