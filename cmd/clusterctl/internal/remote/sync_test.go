package remote

import (
	"strings"
	"testing"
)

func TestVolumesBelow(t *testing.T) {
	const mounts = `overlay / overlay rw 0 0
proc /proc proc rw 0 0
/dev/sda /srv/my\040site ext4 rw,noatime 0 0
/dev/sda /srv/config ext4 ro 0 0
tmpfs /srv/tmp tmpfs rw 0 0
/dev/loop0 /srv2 btrfs rw 0 0
`
	for dir, want := range map[string]string{"/": "/,/srv/my site,/srv2", "/srv": "/srv/my site", "/srv2": "/srv2", "/etc": ""} {
		if got := strings.Join(volumesBelow(mounts, dir), ","); got != want {
			t.Errorf("below %s: got %q, want %q", dir, got, want)
		}
	}
}
