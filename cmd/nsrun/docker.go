package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/container/envfile"
)

func (o *runOptions) ulimit(v string) error {
	u, err := runtime.ParseUlimit(v)
	if err != nil {
		return err
	}
	for i, known := range o.spec.Ulimits {
		if known.Name == u.Name { // the last one wins
			o.spec.Ulimits[i] = u
			return nil
		}
	}
	o.spec.Ulimits = append(o.spec.Ulimits, u)
	return nil
}

func (o *runOptions) oomScore(v string) error {
	n, err := strconv.Atoi(v)
	if err != nil {
		return fmt.Errorf("%s: a number from -1000 to 1000", v)
	}
	o.spec.OOMScore = &n
	return nil
}

func (o *runOptions) ipc(v string) error {
	switch {
	case v == "" || v == "private" || v == "shareable":
		o.spec.IPC = ""
	case v == runtime.IPCHost || v == runtime.IPCNone || strings.HasPrefix(v, "container:"):
		o.spec.IPC = v
	default:
		return fmt.Errorf("%s: use private (the default), none, host or container:NAME", v)
	}
	return nil
}

func (o *runOptions) uts(v string) error {
	if v != "host" && v != "private" && v != "" {
		return fmt.Errorf("%s: use private (the default) or host", v)
	}
	o.spec.HostUTS = v == "host"
	return nil
}

func (o *runOptions) cgroupns(v string) error {
	if v != "host" && v != "private" && v != "" {
		return fmt.Errorf("%s: use private (the default) or host", v)
	}
	o.spec.HostCgroupNS = v == "host"
	return nil
}

func (o *runOptions) otherRuntime(v string) error {
	o.notes = append(o.notes, fmt.Sprintf("--runtime=%s: there is one runtime, this one", v))
	return nil
}

// labelFile reads labels, one a line.
func (o *runOptions) labelFile(file string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	entries, err := envfile.Docker(string(data))
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	o.spec.Labels = append(o.spec.Labels, entries...)
	return nil
}

// shared fills in what needs other containers, and what flags mean together.
func (o *runOptions) shared(dir *runtime.Dir) error {
	s := &o.spec
	if o.readOnlyTmpfs {
		if !s.ReadOnly {
			return usageError{errors.New("--read-only-tmpfs: needs --read-only; without it the whole root is writable")}
		}
		for _, target := range []string{"/run", "/tmp", "/var/tmp"} {
			s.Tmpfs = append(s.Tmpfs, runtime.Tmpfs{Target: target, Options: "mode=1777"})
		}
	}
	for _, from := range o.volumesFrom {
		if err := o.inheritVolumes(dir, from); err != nil {
			return fmt.Errorf("--volumes-from=%s: %w", from, err)
		}
	}
	return nil
}

// inheritVolumes takes over another container's volumes, except at places that have
// one already.
func (o *runOptions) inheritVolumes(dir *runtime.Dir, from string) error {
	name, mode, _ := strings.Cut(from, ":")
	readOnly := false
	for _, option := range strings.Split(mode, ",") {
		switch option {
		case "ro":
			readOnly = true
		case "", "rw", "z", "Z":
		default:
			return usageError{fmt.Errorf("option %s: there are ro and rw", option)}
		}
	}
	c, err := dir.Get(name)
	if err != nil {
		return err
	}
	for _, v := range c.Volumes {
		if o.covers(v.Target) {
			continue
		}
		v.ReadOnly = v.ReadOnly || readOnly
		v.Exists = true
		o.spec.Volumes = append(o.spec.Volumes, v)
	}
	return nil
}

// covers says whether something is to be mounted at a place already.
func (o *runOptions) covers(target string) bool {
	return slices.ContainsFunc(o.spec.Volumes, func(v runtime.Volume) bool { return v.Target == target }) ||
		slices.ContainsFunc(o.spec.Tmpfs, func(t runtime.Tmpfs) bool { return t.Target == target }) ||
		slices.ContainsFunc(o.spec.Images, func(m runtime.ImageMount) bool { return m.Target == target })
}

// writeID writes the container's id to a file that isn't there yet, as docker
// does. undo takes it away again.
func (o *runOptions) writeID() (undo func(), err error) {
	if o.cidFile == "" {
		return func() {}, nil
	}
	f, err := os.OpenFile(o.cidFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if errors.Is(err, fs.ErrExist) {
		return nil, fmt.Errorf("--cidfile=%s: already exists; remove it, or choose another", o.cidFile)
	}
	if err != nil {
		return nil, fmt.Errorf("--cidfile=%s: %w", o.cidFile, err)
	}
	_, err = f.WriteString(o.spec.ID)
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(o.cidFile)
		return nil, fmt.Errorf("--cidfile=%s: %w", o.cidFile, err)
	}
	return func() { // if it is still ours
		if data, err := os.ReadFile(o.cidFile); err == nil && bytes.Equal(data, []byte(o.spec.ID)) {
			os.Remove(o.cidFile)
		}
	}, nil
}
