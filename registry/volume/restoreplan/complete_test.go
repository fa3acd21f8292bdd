package restoreplan

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/status"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

// marked is listed for words such as a10/ab, which has the mark of a and b. With a final -, it omits files.
func marked(words string) (all []backupcalls.Backup) {
	for word := range strings.FieldsSeq(words) {
		word, omits := strings.CutSuffix(word, "-")
		id, volumes, hasMark := strings.Cut(word, "/")
		b := listed(id)[0]
		if hasMark {
			b.Tags = append(b.Tags, setbackup.Tag(strings.Split(volumes, "")))
		}
		if omits {
			b.Tags = append(b.Tags, backupcalls.OmitsTag)
		}
		all = append(all, b)
	}
	return all
}

func TestChooseTakesTheNewestCompleteBackupOfASet(t *testing.T) {
	const first = "a10/ab b10/ab "
	const later = " [volume a has a later backup"
	const mixed = " come from different backups"
	for _, tt := range []struct {
		name, volumes, repository string
		at                        int64
		want                      string
	}{
		{"the latest", "ab", first + "a20/ab b20/ab", 0, "[a20 b20] []"},
		{"an earlier one", "ab", first + "a20/ab b20/ab", 19, "[a10 b10] []"},
		{"one is still being sent", "ab", first + "a20/ab", 0, "[a10 b10]" + later},
		{"a new primary was alone", "ab", first + "a20", 0, "[a10 b10]" + later},
		{"each failed once", "ab", first + "a20/ab b30/ab", 0, "[a10 b10]" + later},
		{"one has been away for days", "ab", first + "a90000/ab a900000/ab", 0, "[a10 b10]" + later},
		{"only one is restored", "a", first + "a20/ab", 0, "[a20] []"},
		{"a clock was ahead", "ab", "a90/ab b90/ab " + first, 0, "[a10 b10] []"},
		{"a member was removed", "ab", first + "a20/abc b20/abc", 0, "[a20 b20] []"},
		{"two of three", "abc", "a10/abc b10/abc c10/abc a20/abc b20/abc", 0, "[a10 b10 c10]"},
		{"no marks", "ab", "a10 b25", 0, "[a10 b25] [the volumes a, b" + mixed + ", up to 15s apart"},
		{"none is complete", "ab", "a10/ab b20/ab", 0, "[a10 b20] [the volumes a, b" + mixed},
		{"all went on without marks", "ab", first + "a20 b21", 0, "[a20 b21] [the volumes a, b" + mixed},
		{"different schedules", "ab", first + "a20/a", 0, "[a20 b10] [the volumes a, b" + mixed},
		{"the way to the last whole one", "ab", first + "a20/a", 0, "--at '1970-01-01 00:00:10 UTC' chooses"},
		{"two share a schedule", "abc", "a5/abc b5/abc c5/abc " + first + "a20/ab", 0, "[a10 b10 c5]"},
		{"one has never arrived", "ab", "a10/ab", 0, "[a10] [volume b is left out: the backups of its application lack b"},
		{"one was always empty", "ab", "a10/a", 0, "[a10] [volume b is left out: b has no backup, as when"},
		{"files are omitted", "ab", "a10/ab- b10/ab", 0, "[a10 b10] [backup a10 of a lacks files"},
	} {
		var a Application
		for name := range strings.SplitSeq(tt.volumes, "") {
			source := status.Dataset{Name: name, Dataset: &registry.Dataset{}}
			a.Volumes = append(a.Volumes, Volume{Name: name, Of: name, Source: source})
		}
		var at time.Time
		if tt.at != 0 {
			at = time.Unix(tt.at, 0)
		}
		list := func(Volume) ([]backupcalls.Backup, error) { return marked(tt.repository), nil }
		chosen, notes, err := Choose(a, at, list)
		var ids []string
		for _, b := range chosen {
			ids = append(ids, b.ID)
		}
		if got := fmt.Sprint(ids, notes, err); !strings.Contains(got, tt.want) {
			t.Errorf("%s:\ngot  %s\nwant %s", tt.name, got, tt.want)
		}
	}
}
