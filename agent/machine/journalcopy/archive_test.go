package journalcopy

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

const day = 24 * time.Hour

// archivist is a clusterd that logs to its archive and to a journal.
type archivist struct {
	*testing.T
	*Archive
	config  ArchiveConfig
	stop    func()
	journal []map[string]string
}

func withArchive(t *testing.T, dir string, test func(*archivist)) {
	synctest.Test(t, func(t *testing.T) {
		a := &archivist{T: t, stop: func() {}}
		a.config = ArchiveConfig{Dir: dir, Retention: 366 * day, BytesMax: 3 << 20, Machine: "a", Copies: newStore(t),
			Hostname: func() string { return "alpha" }, Journal: a.journalctl, Log: slog.New(slog.DiscardHandler)}
		defer func() { a.stop() }()
		test(a)
	})
}

func (a *archivist) journalctl(_ context.Context, r api.JournalRequest, w io.Writer) error {
	for _, fields := range a.journal {
		if slices.Contains(r.Fields[0], "CLUSTERD_EVENT="+fields["CLUSTERD_EVENT"]) {
			_ = json.NewEncoder(w).Encode(fields) // an error means that the reader left
		}
	}
	return nil
}

func (a *archivist) restart() {
	a.stop()
	time.Sleep(time.Second)
	ctx, cancel := context.WithCancel(a.Context())
	var running sync.WaitGroup
	archive := OpenArchive(a.config)
	running.Go(func() { archive.Run(ctx) })
	a.Archive = archive
	a.stop = func() {
		cancel()
		running.Wait()
	}
	synctest.Wait()
}

// log writes an event. Without an archive, only the journal gets it.
func (a *archivist) log(event, role, message string) {
	fields := map[string]string{"CLUSTERD_EVENT": event, "CLUSTERD_ROLE": role, "CLUSTERD_UNIT": message[:1] + "<&>"}
	if a.Archive != nil {
		a.Add(message, 6, fields)
	}
	time.Sleep(time.Millisecond)
	fields["MESSAGE"] = message
	fields["_SYSTEMD_UNIT"] = string(monitorcalls.DaemonStream)
	fields[timeField] = fmt.Sprint(time.Now().UnixMicro())
	fields["__CURSOR"] = "s=1;" + monitorcalls.CursorAt(time.Now())
	a.journal = append(a.journal, fields)
	time.Sleep(time.Millisecond)
}

func forEvents(lines int, more ...string) api.JournalRequest {
	fields := slices.Concat(eventMatches(monitorcalls.AuditStream), eventMatches(monitorcalls.EventStream), more)
	return api.JournalRequest{Units: []string{"clusterd.service"}, Control: true, Fields: [][]string{fields}, Lines: lines}
}

func (a *archivist) messages(r api.JournalRequest) (all []string) {
	a.Helper()
	for e, err := range monitorcalls.ReadJournal(a.Context(), a.Entries, r) {
		if err != nil {
			a.Fatal(err)
		}
		all = append(all, fieldIn(e.JSON, "MESSAGE"))
	}
	return all
}

func (a *archivist) shows(r api.JournalRequest, want string) {
	a.Helper()
	if got := strings.Join(a.messages(r), " "); got != want {
		a.Errorf("got %.300q, want %q", got, want)
	}
}

func (a *archivist) diskBytes() (sum int64) {
	paths, _ := filepath.Glob(a.Dir + "/*/*") // the pattern is valid
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil {
			sum += info.Size()
		}
	}
	return sum
}

func TestEventsOutlastTheJournalAndComeOnce(t *testing.T) {
	withArchive(t, t.TempDir(), func(a *archivist) {
		a.log("change", "admin", "old")
		a.log("started", "", "unarchived")
		a.restart()
		a.log("change", "deployer", "new")
		a.restart()
		a.stop()
		a.log("failed", "", "crash") // it stays in memory
		a.Archive = nil
		a.log("change", "admin", "missed")
		a.restart()
		a.restart()
		a.journal = nil
		a.log("moved", "", "last")
		a.journal = nil
		a.restart()
		a.shows(forEvents(-1), "old unarchived new crash missed last")
	})
}

func TestArchiveFiltersAsJournalctl(t *testing.T) {
	withArchive(t, t.TempDir(), func(a *archivist) {
		a.restart()
		var times []time.Time
		for i, event := range []string{"change", "placed", "change", "failed", "moved"} {
			time.Sleep(5 * day)
			times = append(times, time.Now())
			a.log(event, "admin", fmt.Sprint(i))
		}
		a.shows(forEvents(2), "3 4")
		a.shows(forEvents(0), "")
		a.shows(forEvents(-1, "CLUSTERD_UNIT=1<&>", "CLUSTERD_UNIT=2<&>"), "1 2")
		a.shows(forEvents(-1, "CLUSTERD_UNIT=1"), "")
		r := forEvents(3)
		r.Reverse = true
		a.shows(r, "4 3 2")
		r.Since = monitorcalls.JournalTime(times[1])
		r.Until = monitorcalls.JournalTime(times[2])
		a.shows(r, "2 1")

		r = forEvents(-1)
		r.Follow = true
		r.After = map[registry.MachineID]string{"a": monitorcalls.CursorAt(times[3])}
		var followed []string
		for e := range monitorcalls.ReadJournal(a.Context(), a.Entries, r) {
			followed = append(followed, fieldIn(e.JSON, "MESSAGE"))
			if len(followed) == 2 {
				break
			}
			a.log("stopped", "", "5")
		}
		if !slices.Equal(followed, []string{"4", "5"}) || len(a.followers) != 0 {
			t.Errorf("followed %q, and %d followers are left", followed, len(a.followers))
		}
	})
}

func TestFloodsDisplaceOnlyTheirOwnKindAndSaySo(t *testing.T) {
	withArchive(t, t.TempDir(), func(a *archivist) {
		a.restart()
		a.log("change", "admin", "precious")
		began := time.Now()
		for range 600 {
			a.log("restarted", "", strings.Repeat("x", 4000))
			a.log("change", "deployer", strings.Repeat("y", 4000))
			time.Sleep(100 * time.Millisecond)
		}
		a.journal = nil
		a.restart()
		all := a.messages(forEvents(-1))
		saysCut := func(message string) bool {
			return strings.Contains(message, "deleted early, to stay within EventsMiB=3")
		}
		if all[0] != "precious" || !slices.ContainsFunc(all, saysCut) || len(all) < 400 {
			t.Errorf("%d entries, which begin with %.100q", len(all), all[:3])
		}
		if slices.ContainsFunc(a.messages(forEvents(30)), saysCut) {
			t.Error("the last events come with a note about earlier ones")
		}
		early := forEvents(-1, "CLUSTERD_UNIT=x<&>")
		early.Until = monitorcalls.JournalTime(began.Add(time.Second))
		if got := a.messages(early); len(got) != 2 || !saysCut(got[0]) {
			t.Errorf("a period that was deleted has %.100q", got)
		}
		if size := a.diskBytes(); size > 2<<20+1000 {
			t.Errorf("two full series take %d bytes", size)
		}
		time.Sleep(a.Retention + time.Hour)
		a.shows(forEvents(-1), "")
	})
}

func TestEventsEndWithTheirRetention(t *testing.T) {
	withArchive(t, t.TempDir(), func(a *archivist) {
		a.restart()
		copied := logged{time: time.Now()}.line(1)
		if _, err := a.Copies.Keep(monitorcalls.StoredJournal{Machine: "b"},
			entries{monitorcalls.AuditStream: {copied}}); err != nil {
			t.Fatal(err)
		}
		a.log("change", "admin", "first")
		time.Sleep(365 * day)
		a.log("change", "admin", "second")
		a.shows(forEvents(-1), "first second")
		copies, _ := a.Copies.Lines("b", monitorcalls.AuditStream)
		time.Sleep(2 * day)
		a.shows(forEvents(-1), "second")
		time.Sleep(segmentSpan)
		a.restart() // the journal still has the first
		files, _ := filepath.Glob(a.Dir + "/*/*")
		if left, _ := a.Copies.Lines("b", monitorcalls.AuditStream); len(files) != 1 || len(copies) != 1 || len(left) != 0 {
			t.Errorf("the files are %q; a copy had %d entries, and has %d", files, len(copies), len(left))
		}
	})
}

func TestEventsWaitForAFullDisk(t *testing.T) {
	needs.Root(t)
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=8m"); err != nil {
		t.Fatal(err)
	}
	defer syscall.Unmount(dir, syscall.MNT_DETACH)
	withArchive(t, dir+"/events", func(a *archivist) {
		a.config.BytesMax = 30 << 20
		a.restart()
		a.log("change", "admin", "before")
		time.Sleep(time.Minute)
		if err := os.WriteFile(dir+"/filler", make([]byte, 9<<20), 0o600); err == nil {
			t.Fatal("the disk is not full")
		}
		during := strings.Repeat("d", 9000)
		a.log("change", "admin", during)
		time.Sleep(time.Minute)
		a.shows(forEvents(-1), "before "+during)
		for range 100 {
			a.log("restarted", "", strings.Repeat("x", 50_000))
		}
		if err := os.Remove(dir + "/filler"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		a.journal = nil
		a.restart()
		all := a.messages(forEvents(-1))
		if len(all) < 80 || all[1] != during || !strings.Contains(all[2], "were lost") {
			t.Errorf("%d entries, which begin with %.100q", len(all), all[:min(len(all), 3)])
		}
	})
}

func TestALineThatAPowerCutHasTornHidesNoOther(t *testing.T) {
	withArchive(t, t.TempDir(), func(a *archivist) {
		a.restart()
		a.log("change", "admin", "whole")
		a.log("change", "admin", "torn")
		a.stop()
		last := a.audit.segments[0]
		if err := os.Truncate(a.audit.path(last), last.bytes-1); err != nil {
			t.Fatal(err)
		}
		a.restart()
		a.log("change", "admin", "next")
		a.journal = nil
		a.restart()
		a.shows(forEvents(-1), "whole torn next")
	})
}

func TestALogHostHasAnEventOnceFromJournalAndArchive(t *testing.T) {
	withArchive(t, t.TempDir(), func(a *archivist) {
		a.restart()
		a.log("change", "admin", "once")
		fromJournal, _ := json.Marshal(a.journal[0])
		found, err := Journal(a.Entries).last(a.Context(), []monitorcalls.JournalStream{monitorcalls.AuditStream},
			time.Time{})
		if err != nil || len(found[monitorcalls.AuditStream]) != 1 {
			t.Fatal(found, err)
		}
		found[monitorcalls.AuditStream] = append(found[monitorcalls.AuditStream], shortened(fromJournal))
		if _, err := a.Copies.Keep(monitorcalls.StoredJournal{Machine: "a"}, found); err != nil {
			t.Fatal(err)
		}
		if lines, _ := a.Copies.Lines("a", monitorcalls.AuditStream); len(lines) != 1 {
			t.Errorf("the copy has %s", bytes.Join(lines, nil))
		}
	})
}
