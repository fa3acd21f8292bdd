package fence

import (
	"testing"

	"github.com/clusterd/clusterd/unit"
)

func TestUnitOf(t *testing.T) {
	for _, tt := range []struct {
		name, groups string
		want         unit.Name
	}{
		{"cgroup v2", "0::/system.slice/db.service\n", "db.service"},
		{"an instance's process deep down", "0::/system.slice/system-db.slice/db@1.service/supervisor/x\n", "db@1.service"},
		{"the older hierarchy", "9:name=systemd:/system.slice/db.service\n8:pids:/other.service\n0::/\n", "db.service"},
		{"a name that the kernel has use for", "0::/system.slice/_cpu.service\n", "cpu.service"},
		{"a unit of a system in a container", "0::/system.slice/box.service/system.slice/db.service\n", "box.service"},
		{"a thread of the kernel", "9:name=systemd:/\n0::/\n", ""},
	} {
		if got := unitOf(tt.groups); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
