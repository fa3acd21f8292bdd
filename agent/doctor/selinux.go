//go:build linux

package doctor

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// selinux looks at whether SELinux is on, and at the labels that decide whether systemd may
// start our programs and read our units.
func selinux() []Finding {
	mode, err := os.ReadFile("/sys/fs/selinux/enforce")
	if err != nil {
		return nil
	}
	labels := map[string]string{unitDir: label(unitDir)}
	for _, name := range []string{"clusterd", "clusterd-ingress", "clusterd-notify", "clusterd-tunnel",
		"nsrun", "nsrun-device", "nsrun-image", "nsrun-network", "nsrun-output"} {
		if path, err := exec.LookPath(name); err == nil {
			labels[path] = label(path)
		}
	}
	return labelled(strings.TrimSpace(string(mode)) == "1", labels)
}

// label is a file's context, such as system_u:object_r:bin_t:s0; empty where it has none.
func label(path string) string {
	text := make([]byte, 1024)
	n, err := unix.Getxattr(path, "security.selinux", text)
	if err != nil {
		return ""
	}
	return strings.TrimRight(string(text[:n]), "\x00")
}

// labelled judges the labels of programs and of unitDir. A program that was moved from a home
// directory or /tmp keeps its label, and systemd may not run it. Units get the label of their
// directory, as they are written in place.
func labelled(enforcing bool, labels map[string]string) []Finding {
	found := []Finding{{About: "SELinux", Grade: Good, Is: "permissive: it refuses nothing"}}
	wrong := Doubt
	if enforcing {
		wrong = Bad
		found[0] = Finding{About: "SELinux", Grade: Doubt, Is: "enforcing, which is untested: clusterd has no policy of its own, and containers get no labels, also with :z and :Z",
			Fix: "to see all denials, also those that the policy hides: semodule -DB, repeat what failed, ausearch -m avc,user_avc -ts recent, and then semodule -B"}
	}
	for _, path := range slices.Sorted(maps.Keys(labels)) {
		kind := "none"
		if parts := strings.Split(labels[path], ":"); len(parts) > 2 {
			kind = parts[2]
		}
		fits, what := kind == "bin_t" || kind == "usr_t" || strings.HasSuffix(kind, "_exec_t"), "run it"
		if path == unitDir {
			fits, what = strings.Contains(kind, "_unit_"), "start units from there"
		}
		if !fits {
			found = append(found, Finding{About: "SELinux", Grade: wrong, Is: path + " has the label " + kind + ", so systemd may not " + what, Fix: "restorecon -R " + path})
		}
	}
	return found
}
