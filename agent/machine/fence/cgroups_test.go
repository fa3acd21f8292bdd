package fence

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

func writeFiles(t *testing.T, root string, files map[string]string) {
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
}

func TestCgroupOfAUnit(t *testing.T) {
	c := cgroups{t.TempDir()}
	writeFiles(t, c.root, map[string]string{
		"system.slice/db.service/cgroup.events":                   "populated 1\n",
		"system.slice/system-db.slice/db@1.service/cgroup.events": "populated 1\n",
		"system.slice/_cpu.service/cgroup.events":                 "populated 1\n",
		"system.slice/ended.service/cgroup.events":                "populated 0\n",
		"system.slice/box.service/inner.service/cgroup.events":    "populated 1\n",
	})
	for u, want := range map[unit.Name]string{
		"db.service": "/system.slice/db.service", "db@1.service": "/system.slice/system-db.slice/db@1.service", "cpu.service": "/system.slice/_cpu.service",
		"ended.service": "", "inner.service": "", "none.service": "",
	} {
		if got := strings.TrimPrefix(c.Cgroup(u), c.root); got != want {
			t.Errorf("%s: got %q, want %q", u, got, want)
		}
	}
	if gone := filepath.Join(c.root, "gone.service"); c.SetFrozen(gone, false) != nil || c.SetFrozen(gone, true) == nil {
		t.Error("a cgroup that is gone must count as thawed, and not as frozen")
	}
}

// TestScriptsKillOnlyTheirOwnUnits runs both with a systemctl that notes its arguments.
func TestScriptsKillOnlyTheirOwnUnits(t *testing.T) {
	for _, tt := range []struct{ script, result, killed, frozen string }{
		{"kill", "", "kill --signal=KILL -- plain.service", "1"},
		{"volumes-end", "watchdog", "kill --signal=KILL -- db.service", "0"},
		{"volumes-end", "success", "", "0"},
	} {
		root := t.TempDir()
		dir := filepath.Join(root, "fence")
		if _, err := New(dir, filepath.Join(root, "units"), 5*time.Second, time.Hour); err != nil {
			t.Fatal(err)
		}
		writeFiles(t, root, map[string]string{
			"bin/systemctl": "#!/bin/sh\n[ $1 != kill ] || echo \"$@\" >>" + root + "/killed\n", "cgroup/cgroup.freeze": "1",
			"fence/allowed/plain.service": "", "fence/allowed/db.service": "", "fence/granted/db.service": "", "fence/lapsed/db.service": root + "/cgroup\n",
			"fence/until": "1 7 1\n", "fence/atonce": "",
		})
		cmd := exec.Command("/bin/sh", filepath.Join(dir, tt.script))
		cmd.Env = append(os.Environ(), "PATH="+root+"/bin:/usr/bin:/bin", "SERVICE_RESULT="+tt.result)
		if said, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", tt.script, err, said)
		}
		killed, _ := os.ReadFile(root + "/killed") // there is none if nothing was killed
		frozen, _ := os.ReadFile(root + "/cgroup/cgroup.freeze")
		if strings.TrimSpace(string(killed)) != tt.killed || strings.TrimSpace(string(frozen)) != tt.frozen {
			t.Errorf("%s after %q: ran %q, and left %q in cgroup.freeze", tt.script, tt.result, killed, frozen)
		}
	}
}
