package mounttable

import (
	"slices"
	"testing"
)

func TestParse(t *testing.T) {
	got := Parse(`20 1 8:1 /a\134040 /my\040site rw,noatime shared:1 master:2 - btrfs /dev/sda1 rw,flushoncommit
nonsense
21 20 0:5 / /tmp ro - tmpfs  rw`)
	want := []Mount{
		{"8:1", `/a\040`, "/my site", "rw,noatime", "btrfs", "/dev/sda1", "rw,flushoncommit"},
		{"0:5", "/", "/tmp", "ro", "tmpfs", "", "rw"},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
