package runtime

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/run"
)

// check fills in what spec leaves open and refuses what is impossible.
func check(s *Spec, host Host) error {
	s.Network = cmp.Or(s.Network, NetworkNone)
	s.WorkDir = cmp.Or(s.WorkDir, "/")
	switch {
	case !store.ValidName(s.Name):
		return fmt.Errorf("name %q: letters, digits, _ . and - only, two at least, a letter or digit first", s.Name)
	case len(s.Argv) == 0 || s.Argv[0] == "":
		return errors.New("no command: the image names none; write one after the image")
	case !path.IsAbs(s.WorkDir):
		return fmt.Errorf("working directory %s: must begin with a slash", s.WorkDir)
	case s.TTY && host.HandOver:
		return errors.New("--tty: in a unit no process stays to serve a terminal; leave it out: output goes to the journal, and StandardInput=tty, StandardOutput=tty and TTYPath= name a terminal of the machine's")
	case s.HostIDs && !host.Root:
		return errors.New("--userns=host: needs root; leave it out")
	case !host.Root && len(s.Groups) > 0:
		return fmt.Errorf("--group-add=%s: without root the container has one group; leave --group-add out", s.Groups[0])
	}
	s.Layers = lastOfEach(s.Layers)
	if n := len(s.Layers) + 1; n > layersMax && (host.LayersByPath || !host.Root) {
		return fmt.Errorf("run an image of %d layers: the limit is %d on this kernel, and on any kernel without root; build it with fewer", n-1, layersMax-1)
	}
	if err := checkNetwork(s, host); err != nil {
		return err
	}
	if s.Network == NetworkHost && host.Root {
		s.HostIDs = true // a user namespace can't mount sysfs or bind low ports there
	}
	s.NewPrivileges = s.NewPrivileges || s.mayGain(host.Root)
	if s.RootFS != "" && host.Root && !s.Hold { // with Hold it is ours: see HoldingRoot
		if err := run.CheckSource(s.RootFS); err != nil {
			return fmt.Errorf("--rootfs=%w", err)
		}
	}
	if s.Notify != "" {
		if err := checkNotify(s.Notify, host.UID); err != nil {
			return fmt.Errorf("--sdnotify=container: %w", err)
		}
	}
	if s.Hostname == "" && len(s.ID) >= 12 {
		s.Hostname = s.ID[:12]
	}
	if err := errors.Join(checkShared(s, host), checkLimits(s), s.checkSecurity()); err != nil {
		return err
	}
	if err := errors.Join(checkMounts(s, host), checkImageMounts(s, host)); err != nil {
		return err
	}
	if err := s.checkLines(); err != nil {
		return err
	}
	for _, c := range s.Sysctls {
		if err := checkSysctl(c.Name, s.Network); err != nil {
			return fmt.Errorf("--sysctl=%s=%s: %w", c.Name, c.Value, err)
		}
	}
	return nil
}

const hostnameMax = 64 // bytes

// checkLines makes sure that a value written into a line of /etc/hosts or
// resolv.conf can't add anything else.
func (s *Spec) checkLines() error {
	if s.Hostname != "" && !OneWord(s.Hostname) {
		return fmt.Errorf("--hostname=%q: is not one word, as /etc/hosts needs it; write letters, digits, - and dots", s.Hostname)
	}
	if len(s.Hostname) > hostnameMax {
		return fmt.Errorf("--hostname=%s: has %d bytes, and the kernel takes %d; choose a shorter one", s.Hostname, len(s.Hostname), hostnameMax)
	}
	for _, line := range s.Names.Hosts {
		for _, word := range strings.FieldsFunc(line, func(c rune) bool { return c == ' ' || c == '\t' }) {
			if !OneWord(word) {
				return fmt.Errorf("--add-host: %q: not valid in /etc/hosts; write NAME:ADDRESS", line)
			}
		}
	}
	for _, word := range slices.Concat(s.Names.Servers, s.Names.Search, s.Names.Options) {
		if !OneWord(word) {
			return fmt.Errorf("--dns, --dns-search, --dns-option: %q is not one word; write the flag once for each", word)
		}
	}
	return nil
}

// OneWord reports whether s can appear in a line of /etc/hosts or resolv.conf as
// one word: it has no white space, control character or comment in it.
func OneWord(s string) bool { return run.OneWord(s) }

func checkMounts(s *Spec, host Host) error {
	for _, v := range s.Volumes {
		if v.SubPath != "" && !host.Root {
			return fmt.Errorf("%s: a subpath needs root; mount the whole volume", v.Flag())
		}
		if err := run.CheckBound(v.Source, v.Target, v.ReadOnly); err != nil {
			return fmt.Errorf("%s: %w", v.Flag(), err)
		}
		if err := run.CheckSource(v.Source); err != nil {
			return fmt.Errorf("volume %w", err)
		}
	}
	for _, t := range s.Tmpfs {
		if err := run.CheckTarget(t.Target); err != nil {
			return fmt.Errorf("%s: %w", t.Flag(), err)
		}
	}
	for _, d := range s.Devices {
		if err := run.CheckTarget(d.Target); err != nil {
			return fmt.Errorf("--device: %w", err)
		}
		if name := run.OwnDevice(d.Target); name != "" {
			return fmt.Errorf("--device: %s: %s is reserved in the container; choose another path: --device=%s:/dev/NAME", d.Target, name, d.Source)
		}
	}
	return nil
}

// ownSysctls are those outside net. of which each container has its own.
var ownSysctls = strings.Fields(`kernel.msgmax kernel.msgmnb kernel.msgmni kernel.sem kernel.shmall
	kernel.shmmax kernel.shmmni kernel.shm_rmid_forced`)

// checkSysctl lets a container set what is its own, and nothing of the machine's.
func checkSysctl(name, network string) error {
	for _, part := range strings.Split(name, ".") {
		if part == "" || strings.ContainsAny(part, "/\x00") {
			return errors.New("write it with dots, as in net.ipv4.ip_forward=1")
		}
	}
	switch {
	case strings.HasPrefix(name, "net.") && joins(network):
		return errors.New("with --network=" + network + " that setting belongs to the other container; set it there")
	case strings.HasPrefix(name, "net.") && network == NetworkHost:
		return errors.New("with --network=host that setting applies to the machine; set it there, in /etc/sysctl.d")
	case strings.HasPrefix(name, "net."), strings.HasPrefix(name, "fs.mqueue."), slices.Contains(ownSysctls, name):
		return nil
	}
	return fmt.Errorf("that setting applies to the whole machine; set it there, in /etc/sysctl.d; a container has its own net.*, fs.mqueue.* and %s", strings.Join(ownSysctls, ", "))
}

// checkNotify lets a container have systemd's notification socket, the system's
// or that of our user, and no other: the name comes from the environment,
// where a unit can name any socket.
func checkNotify(socket string, uid int) error {
	own := fmt.Sprintf("/run/user/%d/systemd/notify", uid)
	if socket == systemNotify || socket == own {
		return nil
	}
	return fmt.Errorf("NOTIFY_SOCKET leads to %s, which is not systemd's (%s or %s); leave that variable to systemd: take it out of Environment= and similar settings",
		socket, systemNotify, own)
}

const systemNotify = "/run/systemd/notify"
