package journalcopy

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	// archivedBytesMax is the longest line of JSON for one entry of an archive.
	archivedBytesMax = 64 << 10
	// pendingBytesMax is how much of one series waits in memory while the disk takes nothing.
	pendingBytesMax = 4 << 20
	// writePause lets a flood of events share one sync.
	writePause = time.Second
	// firstExpiry lets a wrong clock be corrected after a boot, before anything is deleted by age.
	firstExpiry = 10 * time.Minute
	expireEach  = 6 * time.Hour
	// cursorField gives an event in the journal the cursor that it has in the archive.
	cursorField = "CLUSTERD_CURSOR"
)

// ArchiveConfig is what an Archive works with. All fields are needed.
type ArchiveConfig struct {
	Dir       string
	Retention time.Duration
	BytesMax  int64
	Machine   registry.MachineID
	Hostname  func() string
	Journal   Journal // this machine's
	Copies    *Store  // whose events get the same retention
	Log       *slog.Logger
}

// Archive has this machine's own events and audit log. It is safe for concurrent use.
type Archive struct {
	ArchiveConfig
	opened time.Time
	wake   chan struct{}
	tried  chan struct{} // closed after the first attempt to import from the journal

	// Each series has a third of the size, so that a flood of one displaces nothing of the others.
	audit, deployers, events *series

	// mu guards the following fields and the series. It is never held while the disk is used, so
	// that a full or hung disk blocks no caller of the log.
	mu        sync.Mutex
	isNew     bool      // it was empty at the start, and the journal's events are not imported yet
	last      time.Time // of the latest call of Add
	followers map[*follower]bool
}

// line is one entry, as a line of JSON without its end.
type line struct {
	time time.Time
	json []byte
}

// OpenArchive lists the files of an archive. Only [Archive.Run] writes to them.
func OpenArchive(c ArchiveConfig) *Archive {
	a := &Archive{ArchiveConfig: c, opened: time.Now().Truncate(time.Microsecond), isNew: true,
		wake: make(chan struct{}, 1), tried: make(chan struct{}), followers: map[*follower]bool{}}
	changes := eventMatches(monitorcalls.AuditStream)
	a.audit = &series{name: "audit", what: "entries of the audit log", matches: changes}
	a.deployers = &series{name: "deployers", what: "changes by deployers",
		matches: slices.Concat(changes, []string{"CLUSTERD_ROLE=" + string(pki.Deployer)})}
	a.events = &series{name: "events", what: "events other than changes", matches: eventMatches(monitorcalls.EventStream)}
	for _, s := range a.all() {
		s.dir = filepath.Join(c.Dir, s.name)
		if err := s.load(); err != nil {
			c.Log.Warn("stored events can't be read", "error", err)
		}
		a.isNew = a.isNew && len(s.segments) == 0
	}
	return a
}

func (a *Archive) all() []*series { return []*series{a.audit, a.deployers, a.events} }

func (a *Archive) seriesOf(fields map[string]string) *series {
	switch {
	case fields["CLUSTERD_EVENT"] != registry.EventChange:
		return a.events
	case fields["CLUSTERD_ROLE"] == string(pki.Deployer):
		return a.deployers
	}
	return a.audit
}

// Add keeps an entry of the log if it is an event, and then adds a field that the journal must get
// too. It does not wait for the disk.
func (a *Archive) Add(message string, priority int, fields map[string]string) {
	if fields["CLUSTERD_EVENT"] == "" {
		return
	}
	entry := maps.Clone(fields)
	entry["MESSAGE"] = message
	entry["PRIORITY"] = strconv.Itoa(priority)
	entry["_HOSTNAME"] = a.Hostname()
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now().Truncate(time.Microsecond)
	if !now.After(a.last) && a.last.Sub(now) < time.Second { // the time is the cursor, so it must be unique
		now = a.last.Add(time.Microsecond)
	}
	a.last = now
	fields[cursorField] = monitorcalls.CursorAt(now)
	l := a.encode(entry, now, monitorcalls.CursorAt(now))
	a.seriesOf(entry).enqueue(l)
	for f := range a.followers {
		f.enqueue(l)
	}
	signal(a.wake)
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// encode completes an entry with the fields that journald would add.
func (a *Archive) encode(entry map[string]string, at time.Time, cursor string) line {
	entry["__CURSOR"] = cursor
	entry[timeField] = strconv.FormatInt(at.UnixMicro(), 10)
	entry["_MACHINE_ID"] = string(a.Machine)
	entry["_SYSTEMD_UNIT"] = string(monitorcalls.DaemonStream)
	text, _ := json.Marshal(entry) // texts always have a JSON form
	return line{at, []byte(cutTo(text, archivedBytesMax))}
}

// Run writes the events to the disk and deletes old ones. When ctx ends, it writes the last ones.
func (a *Archive) Run(ctx context.Context) {
	if !a.catchUp(ctx) {
		return // newer entries on the disk would hide from the next start what is not imported yet
	}
	expiry := time.NewTimer(firstExpiry)
	defer expiry.Stop()
	var failed error
	for ctx.Err() == nil {
		failed = a.flushAfter(failed)
		backoff.Sleep(ctx, writePause)
		if failed != nil {
			signal(a.wake)
		}
		select {
		case <-ctx.Done():
		case <-a.wake:
		case <-expiry.C:
			a.expire()
			expiry.Reset(expireEach)
		}
	}
	_ = a.flushAfter(failed) // it is logged
}

// flushAfter writes what waits in memory, and logs how the result differs from the last one.
func (a *Archive) flushAfter(last error) (err error) {
	for _, s := range a.all() {
		err = cmp.Or(err, a.flush(s))
	}
	if err != nil && last == nil {
		a.Log.Warn("events are not written to the disk, and wait in memory", "error", err)
	} else if err == nil && last != nil {
		a.Log.Info("events are written to the disk again")
	}
	return err
}

func (a *Archive) expire() {
	before := time.Now().Add(-a.Retention)
	err := a.Copies.ExpireEvents(before)
	for _, s := range a.all() {
		err = errors.Join(err, a.deleteBefore(s, before))
	}
	if err != nil {
		a.Log.Warn("old events not deleted", "error", err)
	}
}
