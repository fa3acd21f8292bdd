package journalcopy

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

func newStore(t *testing.T) *Store {
	s := NewStore(t.TempDir())
	s.freeMin = 0
	return s
}

func keep(t *testing.T, s *Store, from monitorcalls.StoredJournal, stream monitorcalls.JournalStream, first, last int) {
	t.Helper()
	var lines []string
	for n := first; n <= last; n++ {
		lines = append(lines, logged{message: strconv.Itoa(n)}.line(n))
	}
	if _, err := s.Keep(from, entries{stream: lines}); err != nil {
		t.Fatal(err)
	}
}

func diskUse(t *testing.T, s *Store, machines string) (bytes int64) {
	paths, _ := filepath.Glob(filepath.Join(s.dir, machines, "*"))
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		bytes += info.Size()
	}
	return bytes
}

func TestAStreamIsTrimmed(t *testing.T) {
	s, longest := newStore(t), monitorcalls.JournalStream(strings.Repeat("x", 232)+".service")
	for n := 0; n < 3000; n += 100 {
		keep(t, s, monitorcalls.StoredJournal{Machine: "a"}, longest, n+1, n+150) // some are sent twice
		if used := diskUse(t, s, "a"); used > trimBytesMin {
			t.Fatalf("%d bytes after %d lines", used, n)
		}
	}
	if got := summary(t, s, "a", longest); got != "2851-3050" {
		t.Error(got)
	}
}

func TestACopyOutlastsAPowerCut(t *testing.T) {
	s := newStore(t)
	keep(t, s, monitorcalls.StoredJournal{Machine: "a", Hostname: "old", Control: true}, monitorcalls.AuditStream, 1, 3)
	if err := os.Truncate(s.path("a", "audit"), s.bytes-blockBytes-5); err != nil {
		t.Fatal(err)
	}
	s = NewStore(s.dir)
	s.freeMin = 0
	keep(t, s, monitorcalls.StoredJournal{Machine: "a", Hostname: "new"}, monitorcalls.AuditStream, 4, 5)
	list, err := NewStore(s.dir).List()
	if got := fmt.Sprintln(list, err, summary(t, s, "a", monitorcalls.AuditStream)); got != "[{a new true}] <nil> 1-2 4-5\n" {
		t.Error(got)
	}
}

func TestTheStoreIsBounded(t *testing.T) {
	s := newStore(t)
	s.copyMax, s.storeMax = 100<<10, 200<<10
	keep(t, s, monitorcalls.StoredJournal{Machine: "a", Control: true}, monitorcalls.AuditStream, 1, 3)
	keep(t, s, monitorcalls.StoredJournal{Machine: "b"}, "db.service", 1, 3)
	for i := range 20 {
		keep(t, s, monitorcalls.StoredJournal{Machine: "c"}, monitorcalls.JournalStream(fmt.Sprintf("job@%d.service", i)), 1,
			200)
	}
	if used, other := diskUse(t, s, "c"), summary(t, s, "b", "db.service"); used > s.copyMax || other != "1-3" {
		t.Errorf("one machine takes %d bytes, and leaves another %q", used, other)
	}
	for i := range 20 {
		s.copies, s.bytes = nil, 0 // as after a restart
		keep(t, s, monitorcalls.StoredJournal{Machine: registry.MachineID(fmt.Sprint("m", i))}, monitorcalls.EventStream, 1,
			200)
	}
	got := fmt.Sprintf("%q %q %q", summary(t, s, "a", monitorcalls.AuditStream), summary(t, s, "b", "db.service"), summary(t, s, "m19", monitorcalls.EventStream))
	if used := diskUse(t, s, "*"); used > s.storeMax || got != `"1-3" "" "1-200"` {
		t.Errorf("%d bytes; the audit log, the oldest and the newest lines: %s", used, got)
	}
}

func TestMalformedBatchesAreRefused(t *testing.T) {
	s := newStore(t)
	for name, batch := range map[string]entries{
		"a path":           {"../b/web.service": {"{}"}},
		"the store's file": {aboutFile: {"{}"}},
		"two lines in one": {"web.service": {"{}\n{}"}},
		"a long line":      {"web.service": {strings.Repeat("x", monitorcalls.EntryBytesMax+1)}},
		"too many lines":   {"web.service": make([]string, 201)},
	} {
		if _, err := s.Keep(monitorcalls.StoredJournal{Machine: "a"}, batch); api.ExitCode(err) != api.ExitUsage || diskUse(t, s, "*") > 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}
