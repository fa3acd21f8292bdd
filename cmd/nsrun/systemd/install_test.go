package systemd

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// make install puts what stands in for docker where there is no docker, and leaves
// a real one alone.
func TestMakeInstall(t *testing.T) {
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	const ours, standIns = "clusterd-names.service clusterd-names.socket clusterd.service ", "docker.service docker.socket podman.service podman.socket"
	for _, tt := range []struct {
		name      string
		there     map[string]string
		units     string
		docker    string // where the link leads; empty: a program of its own
		untouched string
	}{
		{"a machine without docker", nil, ours + standIns, "nsrun", ""},
		{"again, with what an older version installed", map[string]string{"usr/lib/systemd/system/docker.service": "# for nsrun, older"},
			ours + standIns, "nsrun", ""},
		{"a real docker", map[string]string{"usr/bin/docker": "docker", "usr/bin/dockerd": "dockerd", "usr/lib/systemd/system/docker.service": "docker's"},
			ours + "docker.service podman.service podman.socket", "", "usr/lib/systemd/system/docker.service"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			built, to := t.TempDir(), t.TempDir()
			put := func(path, text string) {
				t.Helper()
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			for _, program := range []string{"clusterd", "clusterd-ingress", "clusterd-notify", "clusterd-tunnel",
				"clusterctl", "clusterctl-compose", "nsrun", "nsrun-device", "nsrun-image", "nsrun-network", "nsrun-output"} {
				put(filepath.Join(built, "bin", program), "#!/bin/sh\n")
			}
			if err := os.Symlink(filepath.Join(root, "cmd"), filepath.Join(built, "cmd")); err != nil {
				t.Fatal(err)
			}
			for path, text := range tt.there {
				put(filepath.Join(to, path), text)
			}
			for range 2 {
				cmd := exec.Command("make", "-f", filepath.Join(root, "Makefile"), "install", "DESTDIR="+to)
				cmd.Dir = built
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}
			var units []string
			entries, err := os.ReadDir(filepath.Join(to, "usr/lib/systemd/system"))
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range entries {
				units = append(units, e.Name())
			}
			if got := strings.Join(units, " "); got != tt.units {
				t.Errorf("units: got %s, want %s", got, tt.units)
			}
			if link, _ := os.Readlink(filepath.Join(to, "usr/bin/docker")); link != tt.docker {
				t.Errorf("/usr/bin/docker leads to %q, want %q", link, tt.docker)
			}
			if text, _ := os.ReadFile(filepath.Join(to, tt.untouched)); tt.untouched != "" && string(text) != tt.there[tt.untouched] {
				t.Errorf("%s is now %s", tt.untouched, text)
			}
		})
	}
}
