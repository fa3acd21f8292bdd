package volumemove

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/golden"
	"github.com/clusterd/clusterd/registry/api"
)

func TestCheckCopies(t *testing.T) {
	survey := api.VolumeSurvey{DiskBytes: 267 << 20, Files: 10, Attributes: map[string]string{"user.*": `"f"`}}
	small := api.VolumeRoom{FreeBytes: 150 << 20, FreeFiles: -1}
	noAttributes := api.VolumeRoom{FreeBytes: -1, FreeFiles: -1, Unsupported: []string{"user.*"}}
	for _, c := range []struct {
		name   string
		survey api.VolumeSurvey
		room   api.VolumeRoom
		drop   bool
		want   string
	}{
		{"too little room", survey, small, false, "[] pin:no-room-for-v m2 267 150"},
		{"what has arrived needs no more", survey,
			api.VolumeRoom{FreeBytes: 150 << 20, FreeFiles: 5, ArrivedBytes: 200 << 20, ArrivedFiles: 5}, false, "[] <nil>"},
		{"too few inodes", survey, api.VolumeRoom{FreeBytes: -1, FreeFiles: 9}, false, "[] pin:no-room-for-v-2 m2 10"},
		{"attributes", survey, noAttributes, false, "[] pin:disk-of-cant-keep-attributes m2 f"},
		{"attributes that may be dropped", survey, noAttributes, true, "pin:disk-of-cant-keep-attributes-2 m2 f"},
	} {
		notes, err := CheckCopies([]Replica{{"v", c.survey, c.room}}, "m2", c.drop)
		if got := fmt.Sprint(notes, " ", err); !golden.Equal(t, got, c.want) {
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
