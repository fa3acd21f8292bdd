package remote

import (
	"strings"
	"testing"
)

func TestVolumesBelow(t *testing.T) {
	const mounts = `1 0 0:1 / / rw - overlay overlay rw
2 1 0:2 / /proc rw - proc proc rw
3 1 8:0 /a /srv/my\040site rw,noatime - ext4 /dev/sda rw
4 1 8:0 /b /srv/config ro - ext4 /dev/sda rw
5 1 0:3 / /srv/tmp rw - tmpfs tmpfs rw
6 1 7:0 / /srv2 rw - btrfs /dev/loop0 rw
`
	for dir, want := range map[string]string{"/": "/,/srv/my site,/srv2", "/srv": "/srv/my site", "/srv2": "/srv2", "/etc": ""} {
		if got := strings.Join(volumesBelow(mounts, dir), ","); got != want {
			t.Errorf("below %s: got %q, want %q", dir, got, want)
		}
	}
}
