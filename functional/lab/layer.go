package lab

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/firewall"
	"github.com/clusterd/clusterd/cmd/nsrun/systemd"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// programs are the ones every machine gets; the lab can do without those
// marked false, which then are missing inside.
var programs = map[string]bool{
	"clusterctl": true, "clusterctl-compose": false,
	"clusterd": false, "clusterd-ingress": false, "clusterd-notify": false, "clusterd-tunnel": false,
	"nsrun": false, "nsrun-device": false, "nsrun-image": false, "nsrun-network": false, "nsrun-output": false,
}

// unitDirs are where packages put units, and what they start at boot.
var unitDirs = []string{"usr/lib/systemd/system", "lib/systemd/system", "usr/local/lib/systemd/system"}

// hidden are directories of the host that no machine sees anything of: what the
// administrator has enabled, and any cluster the host itself belongs to.
var hidden = []string{"etc/systemd", "etc/clusterd", "etc/nsrun", "etc/rc.local.d"}

// wanted is what a machine starts at boot, by target.
var wanted = map[string][]string{
	"sockets.target.wants": {"dbus.socket", "systemd-journald.socket", "systemd-journald-dev-log.socket"},
	"sysinit.target.wants": {"systemd-journald.service", "systemd-journal-flush.service", "systemd-tmpfiles-setup.service"},
}

// files are those of the layer that are the same in every lab.
var files = map[string]string{
	"etc/fstab":       "",
	"etc/resolv.conf": "nameserver 127.0.86.53\n", // units by name; there is nobody else to ask
	"etc/environment": "",
	"etc/systemd/journald.conf": "[Journal]\nStorage=persistent\nSystemMaxUse=256M\nForwardToSyslog=no\n" +
		"RateLimitIntervalSec=0\nAudit=\n",
	"etc/nsrun/registries.conf": "# Short names mean the lab's registry.\n" +
		"[Registry docker.io]\nLocation=" + RegistryAddress + "\n\n" +
		"[Registry " + RegistryAddress + "]\nCAFile=/etc/nsrun/registry-ca.crt\n",
	"etc/systemd/system.conf": "[Manager]\nShowStatus=no\n",
}

var links = map[string]string{
	"usr/bin/docker":                    "nsrun",
	"etc/systemd/system/default.target": "/usr/lib/systemd/system/multi-user.target",
	// The kernel's audit records are the host's business.
	"etc/systemd/system/systemd-journald-audit.socket": "/dev/null",
}

// buildLayer makes the directory that lies between the host's files and each
// machine's own: our programs, and nothing of what the host would start.
func (p places) buildLayer(bin string, link bool) error {
	l := p.layer()
	if err := makeDirs(l, "usr/bin", "etc"); err != nil {
		return err
	}
	for name, needed := range programs {
		if link && os.Link(filepath.Join(bin, name), p.program(name)) == nil {
			continue
		}
		err := copyFile(filepath.Join(bin, name), p.program(name))
		if errors.Is(err, fs.ErrNotExist) && !needed {
			continue
		}
		if err != nil {
			return fmt.Errorf("take the programs from %s: %w; build them first: make build", bin, err)
		}
	}
	if err := hideUnits(l, "/"); err != nil {
		return fmt.Errorf("hide the host's units: %w", err)
	}
	for name, text := range files {
		if err := putFile(filepath.Join(l, name), text, 0o644); err != nil {
			return err
		}
	}
	if err := firewall.Install(l); err != nil {
		return err
	}
	if err := standIn(l); err != nil {
		return fmt.Errorf("stand in for docker: %w", err)
	}
	for link, to := range links {
		if err := os.Symlink(to, filepath.Join(l, link)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	if err := hideInstalled(l, "/"); err != nil {
		return fmt.Errorf("hide the host's own clusterd: %w", err)
	}
	return nil
}

// standIn gives the layer the units that make install gives machines without docker.
func standIn(layer string) error {
	units, err := systemd.Units.ReadDir(".")
	if err != nil {
		return err
	}
	for _, u := range units {
		text, err := systemd.Units.ReadFile(u.Name())
		if err != nil {
			return err
		}
		if err := putFile(filepath.Join(layer, "usr/lib/systemd/system", u.Name()), string(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// hideUnits makes opaque directories of all that tells the systemd of a system to start
// something by itself, generators included, and fills in what is wanted.
func hideUnits(layer, system string) error {
	if err := makeDirs(layer, append([]string{"etc/systemd/system"}, hidden...)...); err != nil {
		return err
	}
	for _, dir := range hidden {
		if err := opaque(filepath.Join(layer, dir)); err != nil {
			return err
		}
	}
	for _, dir := range unitDirs {
		host := filepath.Join(system, dir)
		if first, err := os.Readlink(filepath.Join(system, strings.SplitN(dir, "/", 2)[0])); err == nil && first != "" || !exists(host) {
			continue // merged into /usr, or missing
		}
		entries, err := os.ReadDir(host)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if !strings.HasSuffix(e.Name(), ".wants") && !strings.HasSuffix(e.Name(), ".requires") {
				continue
			}
			if err := onlyWanted(filepath.Join(layer, dir, e.Name()), system, dir, wanted[e.Name()]); err != nil {
				return err
			}
		}
		for _, generators := range []string{"system-generators", "system-environment-generators"} {
			gen := filepath.Join(layer, filepath.Dir(dir), generators)
			if err := onlyWanted(gen, "", "", nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// onlyWanted makes dir an opaque directory with links to the units that are named, where
// the system has them in its directory from.
func onlyWanted(dir, system, from string, units []string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if err := opaque(dir); err != nil {
		return err
	}
	for _, u := range units {
		if !exists(filepath.Join(system, from, u)) {
			continue
		}
		if err := os.Symlink(filepath.Join("/", from, u), filepath.Join(dir, u)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// opaque makes an overlay show nothing of the layers below dir.
func opaque(dir string) error {
	if err := unix.Setxattr(dir, "trusted.overlay.opaque", []byte("y"), 0); err != nil {
		return fmt.Errorf("mark %s opaque: %w; the lab needs a filesystem with trusted attributes, such as ext4, xfs or btrfs", dir, err)
	}
	return nil
}

func putFile(path, text string, mode fs.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return atomicfile.Write(path, []byte(text), mode)
}

// copyFile copies a program. A copy, not a link: building again must not change
// what runs in the lab.
func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to+".new", os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	if err = errors.Join(err, out.Close()); err != nil {
		return err
	}
	return os.Rename(to+".new", to)
}

// hideInstalled hides a clusterd that is installed in a system from machines that boot it.
// Programs below /usr/local would come before the lab's own, and the last release would
// get programs and units that it doesn't have. What stands in for docker and podman is
// hidden, too, and so are their real units. What the layer has already stays.
func hideInstalled(layer, system string) error {
	var patterns []string
	for _, prefix := range []string{"usr", "usr/local"} {
		for _, name := range append(slices.Collect(maps.Keys(programs)), "docker") {
			patterns = append(patterns, filepath.Join(prefix, "bin", name))
		}
		for _, name := range []string{"clusterd*", "nsrun-*", "docker.*", "podman.*"} {
			patterns = append(patterns, filepath.Join(prefix, "lib/systemd/system", name))
		}
	}
	for _, pattern := range patterns {
		found, err := fs.Glob(os.DirFS(system), pattern)
		if err != nil {
			return err
		}
		for _, path := range found {
			if err := whiteout(filepath.Join(layer, path)); err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
	}
	return nil
}

// whiteout makes an overlay show nothing at path.
func whiteout(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := unix.Mknod(path, unix.S_IFCHR, 0); err != nil {
		return &fs.PathError{Op: "hide", Path: path, Err: err}
	}
	return nil
}
