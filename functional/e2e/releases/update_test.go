package releases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestApplyReportsRollouts: an apply waits until the new version has settled, and shows
// the last output of a bad one. A template's new text comes to all instances.
func TestApplyReportsRollouts(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("d08@1.service", "d08@2.service", "d08@3.service", "d08@.service")
	dir := c.TempDir()
	write := func(does string) {
		t.Helper()
		text := "[X-Cluster]\nInstances=2\nUpdateSettle=2s\n[Service]\nExecStart=/bin/sh -c '" + does + "'\n"
		if err := os.WriteFile(filepath.Join(dir, "d08@.service"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	apply := []string{"apply", "--yes", "--set", "d08", dir}

	write("exec sleep infinity")
	c.Ctl(apply...)
	c.Ctl("scale", "d08@", "3") // which the directory doesn't name
	write("echo better; exec sleep infinity")
	out := c.Ctl(apply...)
	for _, name := range []string{"d08@1", "d08@2", "d08@3"} {
		if !strings.Contains(out, "Unit "+name+".service launched on m") || !strings.Contains(out, "(version 2)") {
			t.Errorf("want a line of %s, got %s", name, out)
		}
	}
	good := c.Ctl("cat", "d08@3")

	write("echo this is bad; exit 3")
	c.Refused(9, []string{"apply d08@1.service: release 3 failed on m", "the previous version was restored, of all units in d08", "| this is bad"}, apply...)
	c.Active("d08@?")
	for _, name := range []string{"d08@3", "d08@"} {
		if now := c.Ctl("cat", name); now != good {
			t.Errorf("%s: want the good text back, got %s", name, now)
		}
	}

	write("echo best; exec sleep infinity")
	if r := c.Try("submit", "--replace", filepath.Join(dir, "d08@.service")); !strings.Contains(r.Stderr, "3 instances are behind") {
		t.Errorf("want to be told who is behind, got %v", r)
	}
	c.Ctl("restart", "d08@*")
	if now := c.Ctl("cat", "d08@3"); !strings.Contains(now, "echo best") {
		t.Errorf("a restart left it %s", now)
	}
}
