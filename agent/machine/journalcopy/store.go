package journalcopy

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

const (
	copyBytesMax  = 256 << 20 // of one machine
	storeBytesMax = 512 << 20
	// freeBytesMin is left to others on the disk, which may be etcd's.
	freeBytesMin = 256 << 20
	// blockBytes is counted for each file beyond its size, so that their number is bounded too.
	blockBytes = 4 << 10
	// trimBytesMin is the size below which a file is not worth trimming.
	trimBytesMin     = 64 << 10
	hostnameBytesMax = 255
	aboutFile        = "machine.json" // a journals.StoredJournal
)

// Store has the copies that this machine keeps: a directory for each machine, and in it a file of
// JSON lines for each stream. A file is appended to, and trimmed when its size has doubled. Nothing
// is synced; see [monitorcalls.JournalReceipt]. It is safe for concurrent use.
type Store struct {
	dir, run                   string
	copyMax, storeMax, freeMin int64

	mu     sync.Mutex
	copies map[registry.MachineID]*machineCopy // nil until the directory is read
	bytes  int64
}

type machineCopy struct {
	monitorcalls.StoredJournal
	files map[monitorcalls.JournalStream]*streamFile
	bytes int64
}

type streamFile struct {
	of             *machineCopy
	stream         monitorcalls.JournalStream
	bytes, trimmed int64 // now, and after it was last trimmed
	written        time.Time
}

// NewStore returns the store in a directory, which is created when it is first needed.
func NewStore(dir string) *Store {
	return &Store{dir: dir, run: rand.Text(), copyMax: copyBytesMax, storeMax: storeBytesMax, freeMin: freeBytesMin}
}

// Keep adds entries to a machine's copy. It fails if the disk is nearly full, also without entries.
func (s *Store) Keep(
	from monitorcalls.StoredJournal, batch map[monitorcalls.JournalStream][]string,
) (monitorcalls.JournalReceipt, error) {
	if err := checkBatch(from, batch); err != nil {
		return monitorcalls.JournalReceipt{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.keep(from, batch); err != nil {
		return monitorcalls.JournalReceipt{}, fmt.Errorf("keep the last lines of %s: %w", from.Hostname, err)
	}
	return monitorcalls.JournalReceipt{Run: s.run}, nil
}

func isFileName(m registry.MachineID) bool { return m != "" && !strings.ContainsAny(string(m), "./") }

func checkBatch(from monitorcalls.StoredJournal, batch entries) error {
	if !isFileName(from.Machine) || len(from.Hostname) > hostnameBytesMax {
		return api.BadRequest("keep lines: the machine's id or host name is not valid")
	}
	malformed := func(line string) bool {
		return len(line) > monitorcalls.EntryBytesMax || strings.Contains(line, "\n")
	}
	for stream, lines := range batch {
		if !stream.Valid() {
			return api.BadRequest("keep lines: %.80q is not a unit's name", stream)
		}
		if len(lines) > stream.Kept() || slices.ContainsFunc(lines, malformed) {
			return api.BadRequest("keep lines of %s: send at most %d entries, each a line of at most %d bytes", stream, stream.Kept(), monitorcalls.EntryBytesMax)
		}
	}
	return nil
}

func (s *Store) keep(from monitorcalls.StoredJournal, batch entries) error {
	if err := cmp.Or(s.load(), s.checkSpace()); err != nil || len(batch) == 0 {
		return err
	}
	c := s.copyOf(from.Machine)
	if err := s.describe(c, from); err != nil {
		return err
	}
	for stream, lines := range batch {
		if err := s.add(c, stream, lines); err != nil {
			return err
		}
		if err := s.evict(c); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) checkSpace() error {
	var disk syscall.Statfs_t
	if err := cmp.Or(os.MkdirAll(s.dir, 0o700), syscall.Statfs(s.dir, &disk)); err != nil {
		return err
	}
	if int64(disk.Bavail)*int64(disk.Bsize) < s.freeMin {
		return fmt.Errorf("the disk of %s has less than %d MiB free; free some space there", s.dir, s.freeMin>>20)
	}
	return nil
}

// load reads the sizes of the files, once.
func (s *Store) load() error {
	if s.copies != nil {
		return nil
	}
	paths, err := fs.Glob(os.DirFS(s.dir), "*/*")
	if err != nil {
		return err
	}
	s.copies = map[registry.MachineID]*machineCopy{}
	for _, path := range paths {
		machine, name, _ := strings.Cut(path, "/")
		if atomicfile.IsTemporary(name) {
			_ = os.Remove(filepath.Join(s.dir, path)) // a crash has left it; the next start tries again
			continue
		}
		c := s.copyOf(registry.MachineID(machine))
		if name == aboutFile {
			text, _ := os.ReadFile(s.path(c.Machine, name))
			_ = json.Unmarshal(text, &c.StoredJournal) // if it is damaged, the next batch replaces it
			c.Machine = registry.MachineID(machine)
		} else if info, err := os.Stat(s.path(c.Machine, name)); err == nil {
			s.resize(c.file(monitorcalls.JournalStream(name)), info.Size()+blockBytes, info.ModTime())
		}
	}
	return nil
}

func (s *Store) copyOf(m registry.MachineID) *machineCopy {
	if s.copies[m] == nil {
		s.copies[m] = &machineCopy{StoredJournal: monitorcalls.StoredJournal{Machine: m},
			files: map[monitorcalls.JournalStream]*streamFile{}}
	}
	return s.copies[m]
}

func (c *machineCopy) file(stream monitorcalls.JournalStream) *streamFile {
	if c.files[stream] == nil {
		c.files[stream] = &streamFile{of: c, stream: stream}
	}
	return c.files[stream]
}

func (s *Store) resize(f *streamFile, bytes int64, written time.Time) {
	s.bytes += bytes - f.bytes
	f.of.bytes += bytes - f.bytes
	f.bytes, f.written = bytes, written
}

func (s *Store) path(m registry.MachineID, name string) string {
	return filepath.Join(s.dir, string(m), name)
}

// describe saves whose copy c is. The events of a former control machine stay valid.
func (s *Store) describe(c *machineCopy, from monitorcalls.StoredJournal) error {
	from.Control = from.Control || c.Control
	path := s.path(c.Machine, aboutFile)
	if _, err := os.Stat(path); err == nil && from == c.StoredJournal {
		return nil
	}
	text, _ := json.Marshal(from) // it always has a JSON form
	err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o700), atomicfile.WritePrivate(path, append(text, '\n')))
	if err == nil {
		c.StoredJournal = from
	}
	return err
}

func (s *Store) add(c *machineCopy, stream monitorcalls.JournalStream, lines []string) error {
	f, path := c.file(stream), s.path(c.Machine, string(stream))
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	// The first newline ends a line that a power cut or a full disk has left incomplete.
	n, err := out.WriteString("\n" + strings.Join(lines, "\n"))
	s.resize(f, max(f.bytes, blockBytes)+int64(n), time.Now())
	if err = cmp.Or(err, out.Close()); err != nil || f.bytes < max(trimBytesMin, 2*f.trimmed) {
		return err
	}
	kept, err := s.Lines(c.Machine, stream)
	if err != nil {
		return err
	}
	return s.rewrite(f, kept)
}

// rewrite replaces a file's entries with kept, which has the newest first.
func (s *Store) rewrite(f *streamFile, kept [][]byte) error {
	path := s.path(f.of.Machine, string(f.stream))
	slices.Reverse(kept)
	text := bytes.Join(kept, []byte("\n"))
	if err := atomicfile.WritePrivate(path, text); err != nil {
		return err
	}
	s.resize(f, int64(len(text))+blockBytes, f.written)
	f.trimmed = f.bytes
	return nil
}

// evict keeps the limits after c has grown. It frees a tenth more, so that it is seldom needed.
func (s *Store) evict(c *machineCopy) error {
	if c.bytes > s.copyMax {
		if err := s.free(c.bytes-s.copyMax*9/10, c); err != nil {
			return err
		}
	}
	if s.bytes > s.storeMax {
		return s.free(s.bytes-s.storeMax*9/10, slices.Collect(maps.Values(s.copies))...)
	}
	return nil
}

// free deletes the files that were written longest ago. The events of control machines go last.
func (s *Store) free(bytes int64, among ...*machineCopy) error {
	var files []*streamFile
	for _, c := range among {
		files = slices.AppendSeq(files, maps.Values(c.files))
	}
	worth := func(f *streamFile) int {
		if f.of.Control && f.stream.OfEvents() {
			return 1
		}
		return 0
	}
	slices.SortFunc(files, func(a, b *streamFile) int { return cmp.Or(worth(a)-worth(b), a.written.Compare(b.written)) })
	for _, f := range files {
		if bytes <= 0 {
			break
		}
		path := s.path(f.of.Machine, string(f.stream))
		if len(f.of.files) == 1 {
			path = filepath.Dir(path)
			delete(s.copies, f.of.Machine)
		}
		if err := os.RemoveAll(path); err != nil {
			return err
		}
		bytes -= f.bytes
		s.resize(f, 0, time.Time{})
		delete(f.of.files, f.stream)
	}
	return nil
}

// List returns the copies, by machine.
func (s *Store) List() ([]monitorcalls.StoredJournal, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.load()
	all := []monitorcalls.StoredJournal{}
	for _, m := range slices.Sorted(maps.Keys(s.copies)) {
		all = append(all, s.copies[m].StoredJournal)
	}
	return all, err
}

// Lines returns the entries of a stream, the newest first; none if there is no such stream. After
// a power cut, some may not be valid JSON.
func (s *Store) Lines(m registry.MachineID, stream monitorcalls.JournalStream) (lines [][]byte, err error) {
	if !isFileName(m) || !stream.Valid() {
		return nil, nil
	}
	text, err := os.ReadFile(s.path(m, string(stream)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	seen := map[string]bool{"": true}
	for _, line := range slices.Backward(bytes.Split(text, []byte("\n"))) {
		if len(lines) == stream.Kept() {
			break
		}
		if cursor := cursorOf(line); !seen[cursor] && bytes.HasSuffix(line, []byte("}")) {
			lines, seen[cursor] = append(lines, line), true
		}
	}
	return lines, err
}
