package tools

import (
	"slices"
	"strings"
	"testing"
)

func TestEntriesLoseTheirCommandLines(t *testing.T) {
	const entries = `{"_CMDLINE":"run \"hunter2\",","MESSAGE":"a"}
{"MESSAGE":"\"_CMDLINE\":1","_CMDLINE":[104,117],"COREDUMP_ENVIRON":"PW=hunter2"}
{"COREDUMP_UNIT":"a.service","COREDUMP_CMDLINE":["hunter2","b"],"MESSAGE":"c"}
`
	const want = `{"MESSAGE":"a"}
{"MESSAGE":"\"_CMDLINE\":1"}
{"COREDUMP_UNIT":"a.service","MESSAGE":"c"}
`
	for size := 1; size <= len(entries); size++ {
		var got strings.Builder
		w := &withoutPrivateFields{to: &got}
		for piece := range slices.Chunk([]byte(entries), size) {
			if _, err := w.Write(piece); err != nil {
				t.Fatal(err)
			}
		}
		if got.String() != want {
			t.Fatalf("in pieces of %d bytes:\n%s", size, &got)
		}
	}
	if checkMatches([][]string{{"_PID=1"}, {"_CMDLINE=run guess"}}) == nil {
		t.Error("a match of _CMDLINE is accepted")
	}
}
