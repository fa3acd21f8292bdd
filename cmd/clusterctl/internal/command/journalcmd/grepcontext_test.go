package journalcmd

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// A word of a journal is a line: its unit, its machine, and any text. One with "!" matches.
func TestContextLines(t *testing.T) {
	for _, row := range []struct {
		name          string
		before, after int
		isLive        bool
		from          int64
		journal, want string
	}{
		{name: "after", after: 1, journal: "a1p a1! a1q a1r", want: "a1! a1q"},
		{name: "before", before: 2, journal: "a1p a1q a1r a1! a1s", want: "a1q a1r a1!"},
		{name: "a gap", before: 1, after: 1, journal: "a1! a1p a1q a1r a1!", want: "a1! a1p -- a1r a1!"},
		{name: "none", before: 1, after: 1, journal: "a1! a1p a1q a1! a1!", want: "a1! a1p a1q a1! a1!"},
		{name: "other units and machines", before: 1, after: 1, journal: "a1p b1x a2x a1! b1y a2y a1q", want: "a1p a1! a1q"},
		{name: "each group whole", after: 2, journal: "a1! a2! a1p a2p a2q a2r a1q", want: "a1! a1p a1q -- a2! a2p a2q"},
		{name: "unless it is followed", after: 1, isLive: true, journal: "a1! a2! a1p", want: "a1! -- a2! -- a1p"},
		{name: "a unit that says no more", after: 9, journal: "a1! b1! b1p", want: "a1! -- b1! b1p"},
		{name: "only the last matches", before: 1, from: 3, journal: "a1! a1p a1!! a1!", want: "a1!! a1!"},
	} {
		f := &contextFilter{pattern: regexp.MustCompile("!"), isLive: row.isLive, streams: map[streamID]*stream{}}
		f.contextLines = contextLines{before: row.before, after: row.after}
		f.from = time.Unix(row.from, 0)
		var got []string
		print := func(e api.JournalEntry, afterGap bool) error {
			if afterGap {
				got = append(got, "--")
			}
			got = append(got, Fields(e)("MESSAGE"))
			return nil
		}
		for i, word := range strings.Fields(row.journal) {
			text := fmt.Appendf(nil, `{"_SYSTEMD_UNIT":%q,"MESSAGE":%q}`, word[:1], word)
			f.add(api.JournalEntry{Time: time.Unix(int64(i), 0), Machine: registry.MachineID(word[1:2]), JSON: text})
			_ = f.flush(false, print) // print never fails
		}
		if !row.isLive {
			_ = f.flush(true, print)
		}
		if strings.Join(got, " ") != row.want {
			t.Errorf("%s: got %v, want %s", row.name, got, row.want)
		}
	}
}
