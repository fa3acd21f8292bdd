package volumemove

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

func TestCheckCopies(t *testing.T) {
	survey := &api.VolumeSurvey{DiskBytes: 267 << 20, Files: 10, Attributes: map[string]string{"user.*": `"f"`}}
	small, noAttributes := &api.VolumeRoom{FreeBytes: 150 << 20, FreeFiles: -1}, &api.VolumeRoom{FreeBytes: -1, FreeFiles: -1, Unsupported: []string{"user.*"}}
	for _, c := range []struct {
		name   string
		survey *api.VolumeSurvey
		room   *api.VolumeRoom
		drop   bool
		want   string
	}{
		{"too little room", survey, small, false, "[] m2 has no room for v: 267 MiB are needed, and 150 MiB are available"},
		{"what has arrived needs no more", survey, &api.VolumeRoom{FreeBytes: 150 << 20, FreeFiles: 5, ArrivedBytes: 200 << 20, ArrivedFiles: 5}, false, "[] <nil>"},
		{"too few inodes", survey, &api.VolumeRoom{FreeBytes: -1, FreeFiles: 9}, false, "[] m2 has no room for v: 10 inodes"},
		{"attributes", survey, noAttributes, false, `[] volume v: the disk of m2 can't keep the attributes user.*, as of the file "f"; to move`},
		{"attributes that may be dropped", survey, noAttributes, true, `[volume v: the disk of m2 can't keep the attributes user.*, as of the file "f"; they are left out] <nil>`},
		{"an older source has its last measured size", nil, small, false, "[] m2 has no room for v: 200 MiB"},
		{"an older source", nil, &api.VolumeRoom{FreeBytes: -1}, false, "[m1 has an older clusterd"},
		{"an older target", survey, nil, false, "[m2 has an older clusterd"},
		{"an older target, and a file that it can't take", &api.VolumeSurvey{NeedsFormat2: `"f" is a device node`}, nil, false, `[] volume v: "f" is a device node, which the older clusterd of m2 can't take`},
	} {
		notes, err := CheckCopies([]Copy{{api.Volume{Name: "v", Hostname: "m1", Bytes: 200 << 20}, c.survey, c.room}}, "m2", c.drop)
		if got := fmt.Sprint(notes, " ", err); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
	}
}

func TestAdviceNeverRemovesTheNewestCopy(t *testing.T) {
	early, late := time.Unix(1000, 0), time.Unix(2000, 0)
	for _, c := range []struct {
		name           string
		source, target time.Time
		targetBytes    uint64
		inUse, remove  string
	}{
		{"back to a copy that was kept", late, early, 1, "source", "target"},
		{"cut off before the source was removed", early, late, 1, "target", "source"},
		{"the source began earlier, but is still written to", early, late, 1, "source", ""},
		{"so is the target", late, early, 1, "target", ""},
		{"the newer one is empty", early, late, 0, "", ""},
		{"the same age", late, late, 1, "", ""},
		{"an unknown age", time.Time{}, late, 1, "", ""},
	} {
		source := api.Volume{Name: "v", Hostname: "source", Used: c.source, Bytes: 1}
		target := api.Volume{Name: "v", Hostname: "target", Used: c.target, Bytes: c.targetBytes}
		advice := DuplicateAdvice(source, target, func(v api.Volume) bool { return v.Hostname == c.inUse })
		if _, got, _ := strings.Cut(advice, "volume rm v --machine "); got != c.remove {
			t.Errorf("%s: want the removal of %q, got: %s", c.name, c.remove, advice)
		}
	}
}
