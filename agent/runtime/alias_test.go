package runtime

import (
	"testing"

	"github.com/clusterd/clusterd/agent/linux/mounttable"
	"github.com/clusterd/clusterd/functional/testutil/golden"
)

// A volume is judged by what it is, not by the name it is given.
func TestVolumesByOtherNames(t *testing.T) {
	mounts := mounttable.Parse(`20 1 8:1 / / rw - ext4 /dev/sda1 rw
21 20 0:20 / /run rw - tmpfs tmpfs rw
22 20 0:21 / /proc rw - proc proc rw
23 20 0:22 / /sys rw - sysfs sysfs rw
24 20 0:20 /systemd /tmp/alias rw - tmpfs tmpfs rw
25 20 8:1 /var/lib/docker /mnt/two\040words rw - ext4 /dev/sda1 rw
26 20 0:30 / /srv/jail/proc rw - proc proc rw
27 20 0:20 / /mnt/all rw - tmpfs tmpfs rw
28 20 8:2 / /data rw - xfs /dev/sda2 rw
29 20 8:1 / /mnt/root rw - ext4 /dev/sda1 rw
30 21 0:31 / /run/user/1000 rw - tmpfs tmpfs rw
31 20 0:31 / /mnt/user rw - tmpfs tmpfs rw
`)
	for _, row := range []struct {
		source string
		ro     bool
		want   string // "" is taken
	}{
		{"/srv/www", false, ""},
		{"/data", false, ""},
		{"/data/systemd", false, ""},
		{"/tmp/alias", false, "would-give-container /tmp/alias /run/systemd"},
		{"/tmp/alias/private", true, "would-hand /run/systemd/private"},
		{"/tmp", false, "would-hand-2 /run/systemd"},
		{"/mnt/two words/volumes", false, "would-hand-3 /var/lib/docker/volumes"},
		{"/mnt/all/app", false, ""},
		{"/mnt/all/dbus", false, "would-hand-4 /run/dbus"},
		{"/mnt/all", false, "would-hand-5 /run"},
		{"/mnt/root/srv/www", false, ""},
		{"/mnt/root/var/lib/nsrun", false, "would-hand-6 /var/lib/nsrun"},
		{"/mnt/root", false, "would-hand-7"},
		{"/mnt/user/bus", false, "would-hand-8 /run/user/1000/bus"},
		{"/mnt/user/app", false, ""},
		{"/proc", false, "would-let-container-write-into /proc /proc:/x:ro"},
		{"/proc", true, ""},
		{"/proc/sys/kernel", false, "write-into-proc /proc/sys/kernel"},
		{"/sys", false, "sysfs"},
		{"/sys", true, ""},
		{"/srv/jail", false, "write-into-proc-2 /srv/jail/proc"},
		{"/srv/jail", true, ""},
	} {
		err := checkVolume(mounts, Volume{Source: row.source, Target: "/x", ReadOnly: row.ro})
		switch {
		case row.want == "" && err != nil:
			t.Errorf("%s: %v, want it taken", row.source, err)
		case row.want != "" && !golden.Matches(t, err, row.want):
			t.Errorf("%s: %v, want %q", row.source, err, row.want)
		}
	}
}
