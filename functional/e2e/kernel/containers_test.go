//test:inside TestKernelOfDebian12 TestKernelOfDebian13
package kernel

import (
	"strings"
	"testing"
)

func TestCgroupsAreV2Only(t *testing.T) {
	if got := run(t, "m1", "stat -f -c %T /sys/fs/cgroup"); got != "cgroup2fs" {
		t.Errorf("/sys/fs/cgroup is %s", got)
	}
	if got := run(t, "m1", "cat /proc/1/cgroup"); got != "0::/init.scope" {
		t.Errorf("systemd is in these cgroups:\n%s", got)
	}
}

// TestMemoryLimit: a process that exceeds Memory= is killed, the container goes on, and the
// cluster shows the kill.
func TestMemoryLimit(t *testing.T) {
	start(t, "m2", "hungry", "Exec=sleep infinity\nMemory=48m")
	const identity = "systemctl show -p MainPID,ActiveState,NRestarts hungry"
	before := run(t, "m2", identity)
	const allocate = "nsrun exec hungry dd if=/dev/zero of=/dev/null count=1 bs="
	run(t, "m2", allocate+"16M")
	if out, code := try(t, "m2", allocate+"64M"); code != 137 {
		t.Fatalf("a process that takes 64 MiB of 48 ends with exit code %d, want 137:\n%s", code, out)
	}
	await(t, "m1", "clusterctl status hungry", "out of memory: the kernel killed a process")
	await(t, "m1", "clusterctl events hungry", "out of memory on m2")
	if now := run(t, "m2", identity); now != before {
		t.Errorf("the unit was\n%s\nand is\n%s", before, now)
	}
	run(t, "m2", allocate+"16M")
}

func TestTaskLimit(t *testing.T) {
	start(t, "m2", "forks", "Exec=sleep infinity\nPidsLimit=40")
	spawn := func(count string) string {
		return "nsrun exec forks sh -c 'for i in $(seq " + count + "); do sleep 1000 >/dev/null 2>&1 & done'"
	}
	run(t, "m2", spawn("10"))
	if out, code := try(t, "m2", spawn("35")); code == 0 || !strings.Contains(out, "can't fork") {
		t.Errorf("45 processes where 40 are allowed: exit code %d:\n%s", code, out)
	}
}

// TestVolume: a user other than root writes to a volume, and finds the file after a restart.
func TestVolume(t *testing.T) {
	start(t, "m1", "db", `User=1000:1000
Volume=rows:/data:U
Exec=sh -c "echo started >>/data/rows; exec sleep infinity"`)
	await(t, "m1", "clusterctl exec db -- cat /data/rows", "started")
	run(t, "m1", "clusterctl restart db")
	await(t, "m1", "clusterctl exec db -- cat /data/rows", "started\nstarted")
	if got := run(t, "m1", "clusterctl exec db -- stat -c %u:%g /data/rows"); got != "1000:1000" {
		t.Errorf("the file belongs to %s", got)
	}
}
