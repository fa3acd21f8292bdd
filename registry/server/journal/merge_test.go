package journal

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// TestJournalInParts: a machine's last entries each come once, whatever the size of the
// parts, and even if many have the same time.
func TestJournalInParts(t *testing.T) {
	from := func(_ context.Context, r api.JournalRequest, w io.Writer) error { // 60 entries, 7 a second
		for n, left := 60, r.Lines; n > 0 && left > 0; n-- {
			if at := time.Unix(int64(1+(n-1)/7), 0); r.Until == "" || monitorcalls.JournalTime(at) <= r.Until {
				fmt.Fprintf(w, `{"__CURSOR":"%d;t=%x","__REALTIME_TIMESTAMP":"%[2]d"}`+"\n", n, at.UnixMicro())
				left--
			}
		}
		return nil
	}
	for _, lines := range []int{1, 5, 20, 59, 60, 100} {
		var got []string
		err := readParts(t.Context(), from, api.JournalRequest{Units: []string{"web.service"}, Lines: lines, Reverse: true}, 3, func(e api.JournalEntry) {
			number, _, _ := strings.Cut(e.Cursor, ";")
			got = append(got, number)
		})
		var want []string
		for i := range min(lines, 60) {
			want = append(want, fmt.Sprint(60-i))
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%d lines: %v, %v", lines, got, err)
		}
	}
}

func TestEntryThatWaitsForTheMergeIsNotLate(t *testing.T) {
	late := make(chan time.Time)
	close(late)
	for range 100 { // select chooses at random
		j := &journal{entries: make(chan api.JournalEntry, 1), late: late, cancel: func() {}}
		j.entries <- api.JournalEntry{}
		close(j.entries)
		if _, ok := j.peek(); !ok {
			t.Fatal(j.err)
		}
	}
}
