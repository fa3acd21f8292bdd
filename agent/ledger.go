package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// entry is what the agent durably knows of a unit it has put on this machine.
type entry struct {
	Unit      unit.Name      `json:"unit"`
	File      unit.Hash      `json:"file"`              // written, or about to be
	Done      uint64         `json:"done"`              // last generation carried out
	Restarted uint64         `json:"restarted"`         // last restart carried out
	Begun     uint64         `json:"begun"`             // last generation whose start was accepted
	Cut       bool           `json:"cut,omitempty"`     // its run was ended from here, and not by itself
	Secrets   hook.Revisions `json:"secrets,omitempty"` // of the last generation begun or carried out
	Outlived  bool           `json:"before,omitempty"`  // a restore of the registry, since Done was carried out
	// Reason is why the last generation failed, Failed when that was.
	Reason     string      `json:"reason,omitempty"`
	Failed     time.Time   `json:"failed,omitzero"`
	Dependents []dependent `json:"along,omitempty"` // stopped along with it, and not started again yet
	// Images are the digests that its images had at the last start, by name, if they are
	// from a registry; ImagesOf is the file that names them.
	Images   map[string]string `json:"images,omitempty"`
	ImagesOf unit.Hash         `json:"imagesOf,omitempty"`
	Again    string            `json:"again,omitempty"`  // why it is to be started again; set until that is begun
	Killed   bool              `json:"killed,omitempty"` // it was evicted, and not started since
	// ReasonKind is the kind of Reason. It may be missing.
	ReasonKind registry.ReasonKind `json:"reasonKind,omitempty"`
	// Origin says which unit of this name the generations belong to.
	Origin registry.Origin `json:"origin,omitempty"`
	// Asked is a job's start that the service manager has not answered; nil: there is none.
	Asked *askedStart `json:"asked,omitempty"`
	// Pooled is as in Desired. The registry forgets a unit's volumes when the unit is to leave.
	Pooled string `json:"pooled,omitempty"`
	// DoneAt is when its steps last ended; zero: not known.
	DoneAt time.Time `json:"doneAt,omitzero"`
	// OnlyLoaded says that the last generation that was begun or carried out did not launch it.
	OnlyLoaded bool `json:"onlyLoaded,omitempty"`
}

// dependent is a unit that was stopped along with another one.
type dependent struct {
	Unit  unit.Name `json:"unit"`
	Begun uint64    `json:"begun"` // its own entry's, when it was stopped
	At    time.Time `json:"at"`    // just before it was stopped
}

// ledger keeps entries until the machine is rebooted, in one file that is only
// added to: a line for each change, the last one of a unit counts. Now and then
// it is written again. A start costs three lines; a file for each would make the
// agent's share of it several times as long.
type ledger struct {
	dir    string
	opened time.Time

	mu      sync.Mutex
	entries map[unit.Name]entry
	worked  map[unit.Name]uint64 // of units that are gone: the generation whose run had ended well
	file    *os.File
	size    int64 // of what was written whole
	spare   int64 // size at which it is written again
}

// line is one change of an entry.
type line struct {
	entry
	Gone   bool   `json:"gone,omitempty"`   // there is no longer one
	Worked uint64 `json:"worked,omitempty"` // with Gone: the generation whose run had ended well
}

const ledgerSlack = 64 << 10 // bytes of lines out of date that are always kept

func ledgerDir(runDir string) string { return filepath.Join(runDir, "units") }

// openLedger reads what is there. If a line was cut short, nothing was done yet:
// what it announces comes after it.
func openLedger(dir string) (*ledger, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("save the units' records: %w", err)
	}
	l := &ledger{dir: dir, entries: map[unit.Name]entry{}, worked: map[unit.Name]uint64{}}
	l.opened = time.Now()
	text, err := os.ReadFile(l.path())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the units' records: %w", err)
	}
	for text := range bytes.Lines(text) {
		var now line
		if err := json.Unmarshal(text, &now); err != nil || now.Unit == "" {
			continue
		}
		now.entry = fromPrevious(now.entry)
		l.apply(now)
	}
	if err := l.renew(); err != nil {
		return nil, fmt.Errorf("save the units' records: %w", err)
	}
	return l, nil
}

func (l *ledger) apply(now line) {
	delete(l.worked, now.Unit)
	if !now.Gone {
		l.entries[now.Unit] = now.entry
		return
	}
	delete(l.entries, now.Unit)
	if now.Worked != 0 {
		l.worked[now.Unit] = now.Worked
	}
}

func (l *ledger) get(u unit.Name) (entry, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e, ok := l.entries[u]
	return e, ok
}

func (l *ledger) put(e entry) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.add(line{entry: e}); err != nil {
		return fmt.Errorf("save the record of %s: %w", e.Unit, err)
	}
	return nil
}

// restored marks all units: what the registry says of them may be older than they are.
func (l *ledger) restored() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		e.Outlived = true
		if err := l.add(line{entry: e}); err != nil {
			return err
		}
	}
	return nil
}

// rebooted keeps of each unit only what a soft reboot leaves: that its file is ours, and, since
// a unit can be made to survive one, its last restart and its images.
func (l *ledger) rebooted() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for u, e := range l.entries {
		l.entries[u] = entry{Unit: u, File: e.File, Restarted: e.Restarted, Images: e.Images, ImagesOf: e.ImagesOf}
	}
	clear(l.worked)
	return l.renew()
}

// outlived says whether a unit has outlived a restore of the registry.
func (l *ledger) outlived() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if e.Outlived {
			return true
		}
	}
	return false
}

// reopen forgets what was carried out of a unit that went elsewhere: if it comes back
// in the same generation, it is to be started.
func (l *ledger) reopen(u unit.Name) error {
	e, ours := l.get(u)
	if !ours {
		return nil
	}
	e.Done = 0
	e.Begun = 0
	e.Restarted = 0
	e.Asked = nil
	e.Killed = true
	return l.put(e)
}

// notePooled saves the volumes of the file that is here, for an eviction by this clusterd or the next.
func (l *ledger) notePooled(u unit.Name, want Desired) error {
	e, ours := l.get(u)
	hasFile := ours && e.File == want.File
	if !hasFile || want.Pooled == "" || e.Pooled == want.Pooled {
		return nil
	}
	e.Pooled = want.Pooled
	return l.put(e)
}

// adopt makes an entry belong to the assigned unit. A machine that has missed the destruction of an
// earlier unit of that name must not take that unit's generations for those of the new one.
func (l *ledger) adopt(u unit.Name, want Desired) error {
	e, ours := l.get(u)
	if !ours || e.Origin == want.Origin {
		return nil
	}
	countsAgain := e.Origin.Precedes(want.Origin) && want.Generation <= max(e.Done, e.Begun)
	// The engine submits a required instance again if its record is lost. That must not stop it.
	alreadyLoaded := want.Target == registry.Target_LOADED && want.File == e.File
	if countsAgain && !alreadyLoaded && !e.Outlived {
		e.Done, e.Begun, e.Restarted, e.Reason = 0, 0, 0, ""
	}
	e.Origin = want.Origin
	e.Asked = nil
	return l.put(e)
}

// remove keeps nothing of a unit except which generation's run had ended well; 0: none.
func (l *ledger) remove(u unit.Name, worked uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.add(line{entry: entry{Unit: u}, Gone: true, Worked: worked}); err != nil {
		return fmt.Errorf("remove the record of %s: %w", u, err)
	}
	return nil
}

// hasWorked returns what remove kept.
func (l *ledger) hasWorked(u unit.Name) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.worked[u]
}

// add appends a line, whole or not at all, and applies it.
func (l *ledger) add(now line) error {
	if l.size > l.spare {
		if err := l.renew(); err != nil {
			return err
		}
	}
	text, err := json.Marshal(now)
	if err != nil {
		return err
	}
	n, err := l.file.WriteAt(append(text, '\n'), l.size)
	if err != nil {
		_ = l.file.Truncate(l.size) // what follows is written over it anyway
		return err
	}
	l.size += int64(n)
	l.apply(now)
	return nil
}

// renew writes a file with a line for each entry, and continues in that file.
func (l *ledger) renew() error {
	var text bytes.Buffer
	to := json.NewEncoder(&text)
	for _, u := range slices.Sorted(maps.Keys(l.entries)) {
		if err := to.Encode(line{entry: l.entries[u]}); err != nil {
			return err
		}
	}
	for _, u := range slices.Sorted(maps.Keys(l.worked)) {
		if err := to.Encode(line{entry: entry{Unit: u}, Gone: true, Worked: l.worked[u]}); err != nil {
			return err
		}
	}
	if err := atomicfile.Write(l.path(), text.Bytes(), 0o644); err != nil {
		return err
	}
	file, err := os.OpenFile(l.path(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	if l.file != nil {
		l.file.Close()
	}
	l.file, l.size = file, int64(text.Len())
	l.spare = 4*l.size + ledgerSlack
	return nil
}

func (l *ledger) path() string { return filepath.Join(l.dir, "ledger") }
