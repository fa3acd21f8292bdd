//go:build linux

package doctor

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/container"
)

// unitDir is where clusterd writes units.
const unitDir = "/run/systemd/system"

// layout looks at what differs from one distribution to the next.
func layout(ctx context.Context) []Finding {
	readOnly := slices.DeleteFunc([]string{"/usr", "/etc", "/var/lib", unitDir}, func(dir string) bool {
		var is unix.Statfs_t
		return unix.Statfs(dir, &is) != nil || is.Flags&unix.ST_RDONLY == 0
	})
	has := func(program string) bool {
		_, err := exec.LookPath(program)
		return err == nil
	}
	self, _ := os.Executable() // without it, PATH is still searched
	return slices.Concat(
		[]Finding{writable(readOnly), ids(exists("/etc/subuid"), store.ReadDelegated().Left())},
		programs(has, findNsrun(self), slices.Contains(readOnly, "/usr")), unitPath(ctx), generators(), selinux())
}

// writable judges which directories are read-only.
func writable(readOnly []string) Finding {
	f := Finding{About: "files", Grade: Good, Is: "no directory of the system is read-only"}
	if len(readOnly) == 0 {
		return f
	}
	f.Is = "read-only: " + strings.Join(readOnly, ", ")
	if slices.Contains(readOnly, "/var/lib") || slices.Contains(readOnly, unitDir) {
		f.Grade, f.Fix = Bad, "clusterd writes below /var/lib and /run: mount them writable; journalctl -k shows disk errors"
	} else {
		f.Is += "; clusterd writes nothing there"
	}
	return f
}

// ids judges how many ranges of ids are left for containers besides those that users have.
func ids(hasFile bool, left int) Finding {
	f := Finding{About: "ids", Grade: Good, Is: fmt.Sprintf("%d ranges for containers, apart from those in /etc/subuid and /etc/subgid", left)}
	switch {
	case left == 0:
		f.Grade, f.Is = Doubt, "/etc/subuid or /etc/subgid gives users all the ids that containers use, so those users can access containers"
		f.Fix = fmt.Sprintf("leave some of the ids from %d to %d out there", store.IDsFirst, store.IDsLast-1)
	case !hasFile:
		f.Is = "no /etc/subuid, and containers need none"
	}
	return f
}

// called are the programs of the system that clusterd and nsrun call, and what for.
var called = []struct{ program, what string }{
	{"/bin/sh", "clusterctl exec and shell"},
	{"/bin/true", "the units that stand in for docker.service and podman.service"},
	{"journalctl", "clusterctl journal"},
	{"mount", "keeping secrets off the disk, and volumes with a device"},
	{"mountpoint", "keeping secrets off the disk"},
	{"nsenter", "keeping secrets off the disk"},
	{"systemd-analyze", "verifying unit files"},
	{"systemd-run", "pulling images, and clusterctl exec"},
}

// findNsrun returns the whole path of the nsrun beside a program, or else in PATH; empty: none.
func findNsrun(program string) string {
	for _, name := range []string{filepath.Join(filepath.Dir(program), "nsrun"), "nsrun"} {
		if path, err := exec.LookPath(name); err == nil && filepath.IsAbs(path) {
			return path
		}
	}
	return ""
}

// programs judges whether all programs that are called are there. nsrun is where that
// program was found; empty: nowhere.
func programs(has func(program string) bool, nsrun string, usrReadOnly bool) []Finding {
	var found []Finding
	if !has(container.Program) {
		f := Finding{About: "programs", Grade: Bad, Is: "no " + container.Program + ", which units with containers name",
			Fix: "install nsrun, which comes with clusterd: clusterctl help systems"}
		switch {
		case usrReadOnly:
			f.Fix = "/usr is read-only, so install clusterd as a system extension: clusterctl help systems"
		case nsrun != "":
			f.Fix = "link it: ln -s '" + strings.ReplaceAll(nsrun, "'", `'\''`) + "' " + container.Program
		}
		found = append(found, f)
	}
	for _, c := range called {
		if !has(c.program) {
			found = append(found, Finding{About: "programs", Grade: Doubt, Is: fmt.Sprintf("no %s, which is needed for %s", c.program, c.what), Fix: "install it, or link to it where the system has it elsewhere"})
		}
	}
	if len(found) == 0 {
		return []Finding{{About: "programs", Grade: Good, Is: "all are in their expected places"}}
	}
	return found
}

// unitPath asks systemd where it reads units.
func unitPath(ctx context.Context) []Finding {
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--value", "--property=UnitPath").Output()
	if dirs := strings.Fields(string(out)); err == nil && len(dirs) > 0 {
		return []Finding{readsUnits(dirs)}
	}
	return nil // the finding about systemd says why
}

func readsUnits(dirs []string) Finding {
	f := Finding{About: "unit files", Grade: Good, Is: "systemd reads them in the usual places"}
	if !slices.Contains(dirs, unitDir) {
		f.Grade, f.Is, f.Fix = Bad, "systemd doesn't read "+unitDir+", where clusterd writes them", "end SYSTEMD_UNIT_PATH of process 1 with a colon, which keeps the usual places"
		return f
	}
	usual := []string{"/etc/systemd", "/run/systemd", "/usr/local/lib/systemd", "/usr/lib/systemd", "/lib/systemd"}
	if others := slices.DeleteFunc(dirs, func(dir string) bool { return slices.Contains(usual, filepath.Dir(dir)) }); len(others) > 0 {
		f.Is = "systemd reads them in " + strings.Join(others, ", ") + ", too; unit names found there are reserved for the machine"
	}
	return f
}

// generators names those that are where no package of Debian's kind puts them.
func generators() []Finding {
	var found []Finding
	for _, dir := range []string{"/etc/systemd/system-generators", "/run/systemd/system-generators", "/usr/local/lib/systemd/system-generators"} {
		if some, _ := os.ReadDir(dir); len(some) > 0 {
			found = append(found, Finding{About: "unit files", Grade: Good, Is: "generators in " + dir + "; unit names that they generate are reserved for the machine"})
		}
	}
	return found
}
