package tools

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// slowReader takes its time with the first bytes, as one does whose terminal waits.
type slowReader struct{ bytes.Buffer }

func (r *slowReader) Write(p []byte) (int, error) {
	if r.Len() == 0 {
		<-time.After(1200 * time.Millisecond)
	}
	return r.Buffer.Write(p)
}

func TestASlowReaderGetsAll(t *testing.T) {
	var to slowReader
	if _, err := runTool(t.Context(), 0, &to, &to, "seq", "10000"); err != nil || !strings.HasSuffix(to.String(), "\n10000\n") {
		t.Errorf("%d bytes, %v", to.Len(), err)
	}
}

// TestNoEntryIsNoError: journalctl exits with 1 where nothing matches --grep, and says nothing.
func TestNoEntryIsNoError(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	for script, want := range map[string]string{"exit 1": "<nil>", "echo bad pattern >&2; exit 1": "read journal: bad pattern"} {
		if err := os.WriteFile(filepath.Join(dir, "journalctl"), []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := New(Config{}).Entries(t.Context(), api.JournalRequest{Grep: "x"}, io.Discard); fmt.Sprint(err) != want {
			t.Errorf("%s: %v, want %s", script, err, want)
		}
	}
}

func TestJournalArgs(t *testing.T) {
	for _, c := range []struct {
		ask  api.JournalRequest
		want string
	}{
		{api.JournalRequest{Units: []string{"a.service", "b.service"}, Lines: 5, Reverse: true, Since: "@1", Grep: "x y"},
			"--lines=5|--unit=a.service|--unit=cluster-standin-a.service|--unit=b.service|--unit=cluster-standin-b.service|--since=@1|--grep=x y|--reverse|--"},
		{api.JournalRequest{Lines: -1, Follow: true, Since: "@1", After: map[registry.MachineID]string{"m": "cursor"}, Show: []string{"A", "B"}},
			"--lines=all|--output-fields=A,B|--after-cursor=cursor|--follow|--"},
		{api.JournalRequest{Fields: [][]string{{"A=1", "B=2"}, {"A=3"}}}, "--lines=0|--|A=1|B=2|+|A=3"},
	} {
		got := strings.Join(journalArgs(c.ask), "|")
		if got = strings.TrimPrefix(got, "--no-pager|--quiet|--all|--output=json|"); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}
