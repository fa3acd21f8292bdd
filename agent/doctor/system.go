//go:build linux

package doctor

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/suggest"
)

// oldestSystemd is the first that has all that clusterd's own units ask for.
const oldestSystemd = 247

func systemd(ctx context.Context) []Finding {
	if !exists("/run/systemd/system") {
		return []Finding{{About: "systemd", Grade: Bad, Is: "is not this machine's init system", Fix: "clusterd runs units through systemd: use a system that boots with it"}}
	}
	out, err := exec.CommandContext(ctx, "systemctl", "--version").Output()
	if err != nil {
		return []Finding{{About: "systemd", Grade: Bad, Is: fmt.Sprintf("doesn't report its version: %v", err), Fix: "systemctl --version"}}
	}
	return []Finding{ageOf(string(out))}
}

// ageOf judges the first line of systemctl --version, such as "systemd 252 (252.39-1)".
func ageOf(said string) Finding {
	words := strings.Fields(said)
	if len(words) < 2 {
		return Finding{About: "systemd", Grade: Doubt, Is: "of an unknown version"}
	}
	number, _, _ := strings.Cut(words[1], ".")
	version, err := strconv.Atoi(strings.TrimRight(number, "~rc"))
	if err != nil || version >= SystemdMin {
		return Finding{About: "systemd", Grade: Good, Is: words[1]}
	}
	f := Finding{About: "systemd", Grade: Doubt, Is: words[1], Fix: fmt.Sprintf("upgrade the system: clusterd supports systemd %d or newer", SystemdMin)}
	if version < oldestSystemd {
		f.Grade = Bad
	}
	return f
}

// containers makes nsrun try out what containers need of the kernel.
func containers(ctx context.Context) []Finding {
	var features []feature
	out, err := exec.CommandContext(ctx, "nsrun", "info", "--format", "{{json .Features}}").Output()
	if err == nil {
		err = json.Unmarshal(out, &features)
	}
	if err != nil {
		return []Finding{{About: "containers", Grade: Bad, Is: fmt.Sprintf("nsrun info: %v", err), Fix: "install the complete clusterd package"}}
	}
	return missingFeatures(features, os.Geteuid() == 0)
}

// feature is what nsrun has tried out; see runtime.Feature.
type feature struct {
	Name, Note, Fix string
	Works, Optional bool
}

// missingFeatures judges those that don't work. Users other than root may do less than
// clusterd, which is root.
func missingFeatures(all []feature, root bool) []Finding {
	var found []Finding
	for _, missing := range slices.DeleteFunc(all, func(f feature) bool { return f.Works }) {
		f := Finding{About: "containers", Grade: Doubt, Is: "no " + missing.Name}
		if missing.Note != "" {
			f.Is += "; instead: " + missing.Note
		}
		switch {
		case missing.Optional:
			f.Grade = Good
		case !root:
			f.Fix = "check again as root, which clusterd runs as: sudo"
		default:
			f.Fix = cmp.Or(missing.Fix, "install a newer kernel, or the module that it lacks")
		}
		found = append(found, f)
	}
	if len(found) == 0 {
		return []Finding{{About: "containers", Grade: Good, Is: "the kernel has all required features"}}
	}
	return found
}

// firewall reads in the machine's firewall what would stop a container.
// Only root may look.
func firewall(ctx context.Context) []Finding {
	out, err := exec.CommandContext(ctx, "nsrun-network", "firewall", "--json").Output()
	if err != nil || os.Geteuid() != 0 {
		return nil
	}
	return firewallFindings(out)
}

// firewallFindings judges what nsrun-network says that a firewall must still allow.
func firewallFindings(out []byte) (found []Finding) {
	var warnings []suggest.Error
	if err := json.Unmarshal(out, &warnings); err != nil {
		is := fmt.Sprintf("nsrun-network firewall: %v", err)
		return []Finding{{About: "firewall", Grade: Doubt, Is: is, Fix: "install the complete clusterd package"}}
	}
	if len(warnings) == 0 {
		return []Finding{{About: "firewall", Grade: Good, Is: "no known obstacle for containers; their paths are measured once one runs"}}
	}
	for _, w := range warnings {
		found = append(found, Finding{About: "firewall", Grade: Doubt, Is: w.What, Fix: w.Fix})
	}
	return found
}

// cgroups says whether limits of units are kept.
func cgroups() Finding {
	have, err := os.ReadFile("/sys/fs/cgroup/cgroup.controllers")
	if err == nil {
		f := controllers(strings.Fields(string(have)))
		if in, _ := os.ReadFile("/proc/self/cgroup"); f.Grade != Good && bytes.Contains(in, []byte(":memory:")) {
			f.Fix = "cgroup v1 has them: boot the host with systemd.unified_cgroup_hierarchy=1"
		}
		return f
	}
	table, err := os.ReadFile("/proc/cgroups") // name, hierarchy, groups, enabled
	if err != nil {
		return Finding{About: "cgroups", Grade: Bad, Is: err.Error(), Fix: "install a kernel with cgroups"}
	}
	var on []string
	for line := range bytes.Lines(table) {
		if cells := strings.Fields(string(line)); len(cells) == 4 && cells[3] == "1" {
			on = append(on, strings.Replace(cells[0], "blkio", "io", 1))
		}
	}
	return controllers(on)
}

func controllers(on []string) Finding {
	var missing []string
	for _, c := range []string{"cpu", "memory", "pids"} {
		if !slices.Contains(on, c) {
			missing = append(missing, c)
		}
	}
	if len(missing) > 0 {
		return Finding{About: "cgroups", Grade: Doubt, Is: "no controller for " + strings.Join(missing, ", ") + ": such limits of units aren't enforced",
			Fix: "boot the kernel with cgroup_enable=" + strings.Join(missing, ",")}
	}
	return Finding{About: "cgroups", Grade: Good, Is: "limits of units are enforced"}
}

func clock() Finding {
	state, err := unix.Adjtimex(&unix.Timex{})
	if err == nil && state == unix.TIME_ERROR {
		return Finding{About: "clock", Grade: Doubt, Is: "not synchronized with a time server", Fix: "timedatectl set-ntp true, or install chrony"}
	}
	return Finding{About: "clock", Grade: Good, Is: "synchronized with time servers"}
}
