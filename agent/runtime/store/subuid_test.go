package store

import (
	"fmt"
	"testing"
)

func TestIDsOfUsersAreLeftToThem(t *testing.T) {
	const last = IDsLast - IDsPerContainer
	for _, tt := range []struct {
		name, subuid string
		left         int
	}{
		{"no file", "", idRanges},
		{"Debian's first user", "ada:100000:65536\n", idRanges},
		{"Fedora's", "ada:524288:65536\n", idRanges - 1},
		{"Debian's seventh and eighth, who lie across ranges", "ada:493216:65536\nbob:558752:65536\n", idRanges - 2},
		{"root's, comments and nonsense", "root:1000000:1000000000\n#ada:524288:65536\nbob:x:1\nbob:524289:0\neve\n", idRanges},
		{"all but one", fmt.Sprintf("ada:0:%d\n", last), 1},
		{"all", "ada:1:4294967294\n", 0},
	} {
		users, d := parseDelegated(tt.subuid), testDir(t)
		if left := users.Left(); left != tt.left {
			t.Errorf("%s: %d ranges are left, want %d", tt.name, left, tt.left)
		}
		if _, err := claim(t, d, Record{Name: "first"}); err != nil { // makes the directories
			t.Fatal(err)
		}
		ids, err := d.claimIDs("web", users)
		if err != nil || tt.left == 1 && ids != last {
			t.Errorf("%s: a container gets the ids from %d, %v", tt.name, ids, err)
		}
	}
}
