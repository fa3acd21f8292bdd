package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// device is a unit that our own checks accept, and systemd doesn't.
const device = "[Service]\nExecStart=/bin/sleep infinity\nDeviceAllow=/dev/null q\n"

const deviceSaid = "Invalid device rights 'q', ignoring."

// TestSystemdVerifiesBeforeAnythingRuns sees a machine's systemd have the last
// word on a file when it is submitted.
func TestSystemdVerifiesBeforeAnythingRuns(t *testing.T) {
	c := cluster.Borrow(t)
	for _, verb := range []string{"submit", "load", "start"} {
		c.Refused(2, []string{"verify.service:3: systemd " + c.Systemd("m1") + " on m", deviceSaid}, verb, c.File("verify.service", device))
		if r := c.Try("cat", "verify.service"); r.Code != 4 {
			t.Errorf("%s: the file has become known: %v", verb, r)
		}
	}
	c.Refused(2, []string{":3: " + deviceSaid}, "verify", c.File("verify.service", device))
	c.Refused(2, []string{"write MemoryMax="}, "submit", c.File("verify.service", cluster.Sleeper("MemoryMaxx=1G\n")))

	// A program that only some machines have is not a reason to refuse.
	c.Destroyed("verify-absent.service")
	r := c.Try("submit", c.File("verify-absent.service", "[Service]\nExecStart=/no/such/program\n"))
	if r.Code != 0 || !strings.Contains(r.Stderr, "/no/such/program is not executable") {
		t.Errorf("a missing program: want a warning, got %v", r)
	}

	// What is in the registry is not checked again: neither a start of it nor an
	// instance.
	c.Destroyed("verify@.service", "verify@1.service")
	c.Ctl("submit", "--allow-unknown", c.File("verify@.service", cluster.Sleeper("FromTheFuture=yes\n")))
	c.Ctl("start", "verify@1.service")
	c.Active("verify@1.service")
}

// TestMachineVerifiesForItself has a file come to a machine that no systemd has
// looked at: the machines' systemd-analyze was gone when it was submitted.
func TestMachineVerifiesForItself(t *testing.T) {
	c := cluster.Borrow(t)
	const analyze = "/usr/bin/systemd-analyze"
	c.Everywhere("mv", analyze, analyze+".away")
	back := func(machine string) { c.On(machine, "sh", "-c", "mv "+analyze+".away "+analyze+" 2>/dev/null || true") }
	defer c.Everywhere("sh", "-c", "mv "+analyze+".away "+analyze+" 2>/dev/null || true")
	const pinned = "verify-pinned.service"
	const either = "verify-either.service"
	c.Destroyed(pinned, either)
	files := []string{
		c.File(pinned, device+"[X-Cluster]\nMachineID=m2\n"),
		c.File(either, device+"[X-Cluster]\nMachineMetadata=hostname=m2 hostname=m3\n"),
	}
	for _, file := range files {
		if r := c.Try("submit", file); r.Code != 0 || !strings.Contains(r.Stderr, "systemd has not checked the files yet") {
			t.Errorf("submit %s without systemd-analyze: want a note, got %v", file, r)
		}
	}
	back("m2")
	back("m3")
	said := func(unit string) string {
		return "runs systemd " + c.Systemd("m1") + ": " + unit + ":3: " + strings.TrimSuffix(deviceSaid, ".")
	}
	c.Refused(6, []string{said(pinned) + " (m1, m2, m3)"}, "start", pinned)
	// What one machine's systemd says holds for all of its version.
	c.Refused(6, []string{said(either) + " (m1, m2, m3)"}, "start", either)
	if seen := cluster.Summary(c.Units("verify-*")); strings.Contains(seen, "active/running") {
		t.Errorf("refused, and running: %s", seen)
	}
	// Allowed to ignore what it doesn't know, systemd still may not misread.
	c.Refused(2, []string{deviceSaid}, "start", "--replace", "--allow-unknown", c.File(either, device+"# again\n"))
	c.Ctl("start", "--replace", c.File(pinned, cluster.Sleeper("[X-Cluster]\nMachineID=m2\n")))
	if where := c.Active(pinned)[pinned].Hostname; where != "m2" {
		t.Errorf("%s runs on %s, want m2", pinned, where)
	}
}
