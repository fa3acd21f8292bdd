package journalcopy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

const (
	// segmentSpan is how long a file is added to, and so how long an entry may outlast its retention on the disk.
	segmentSpan = 7 * 24 * time.Hour
	// A full series deletes one file, which is at most 1/segmentsMin of it. A reader has one in memory.
	segmentBytesMax = 1 << 20
	segmentsMin     = 16
	segmentName     = "%08d-%d.jsonl"
	gapsFile        = "gaps.json"
	timeField       = "__REALTIME_TIMESTAMP"
)

// series is one kind of an archive's entries: files in a directory, then those that wait in memory.
// Only [Archive.Run] changes segments, so it reads them without the lock.
type series struct {
	name, dir string
	what      string   // for people
	matches   []string // find its entries in the journal

	segments     []segment // in the order of writing
	pending      []line
	pendingBytes int
	dequeued     int // how many entries have left pending
	gaps, saved  gaps
	warned       bool // of the size, in this run
}

// segment is a file of JSON lines, whose times are from first to below first + segmentSpan.
type segment struct {
	number int
	first  time.Time
	bytes  int64
}

// gaps say up to when entries are missing before the end of their retention, in Unix microseconds; 0: none are.
type gaps struct {
	Cut  int64 `json:"cut,omitempty"`  // for the size
	Lost int64 `json:"lost,omitempty"` // the disk took nothing, and the memory was used up
}

func (g segment) end() time.Time { return g.first.Add(segmentSpan) }

func (s *series) path(g segment) string {
	return filepath.Join(s.dir, fmt.Sprintf(segmentName, g.number, g.first.UnixMicro()))
}

func (s *series) load() error {
	files, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, file := range files {
		var number int
		var first int64
		if _, other := fmt.Sscanf(file.Name(), segmentName, &number, &first); other != nil {
			continue
		}
		info, failed := file.Info()
		if failed != nil {
			return failed
		}
		s.segments = append(s.segments, segment{number, time.UnixMicro(first), info.Size()})
	}
	text, _ := os.ReadFile(filepath.Join(s.dir, gapsFile)) // most series have none
	_ = json.Unmarshal(text, &s.gaps)
	s.saved = s.gaps
	return err
}

// lines reads a segment. One that was deleted meanwhile has none. After a power cut, some lines may
// not be valid JSON.
func (s *series) lines(g segment) (all []line, err error) {
	text, err := os.ReadFile(s.path(g))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for entry := range bytes.SplitSeq(text[:min(int64(len(text)), g.bytes)], []byte("\n")) {
		us, bad := strconv.ParseInt(fieldIn(entry, timeField), 10, 64)
		if bad == nil && bytes.HasSuffix(entry, []byte(`"}`)) {
			all = append(all, line{time.UnixMicro(us), entry})
		}
	}
	return all, err
}

// newestIn is the latest time of an entry in some segments; zero: they have none.
func (s *series) newestIn(segments ...segment) (newest time.Time, err error) {
	for _, g := range slices.Backward(segments) {
		if !g.end().After(newest) {
			continue
		}
		lines, failed := s.lines(g)
		err = cmp.Or(err, failed)
		for _, l := range lines {
			if l.time.After(newest) {
				newest = l.time
			}
		}
	}
	return newest, err
}

// enqueue needs the archive's lock.
func (s *series) enqueue(l line) {
	s.pending = append(s.pending, l)
	s.pendingBytes += len(l.json)
	for s.pendingBytes > pendingBytesMax {
		s.gaps.Lost = s.pending[0].time.UnixMicro()
		s.dequeueTo(s.dequeued + 1)
	}
}

// dequeueTo needs the archive's lock.
func (s *series) dequeueTo(count int) {
	for ; s.dequeued < count; s.dequeued++ {
		s.pendingBytes -= len(s.pending[0].json)
		s.pending = s.pending[1:]
	}
	if len(s.pending) == 0 {
		s.pending = nil
	}
}

func (a *Archive) seriesBytesMax() int64 { return a.BytesMax / int64(len(a.all())) }

// flush writes the entries that wait in memory.
func (a *Archive) flush(s *series) error {
	a.mu.Lock()
	lines := s.pending
	done := s.dequeued
	a.mu.Unlock()
	return a.write(s, lines, func(count int) {
		done += count
		s.dequeueTo(done)
	})
}

// write appends entries to the files, and keeps the size. It calls written for each part under the
// lock, so that a reader finds an entry either in memory or in a file.
func (a *Archive) write(s *series, lines []line, written func(count int)) error {
	for len(lines) > 0 {
		g, text, count := s.nextPart(lines, min(segmentBytesMax, a.seriesBytesMax()/segmentsMin))
		if err := s.appendTo(g, text); err != nil {
			return errors.Join(err, a.keepSize(s))
		}
		kept := len(s.segments)
		if kept > 0 && s.segments[kept-1].number == g.number {
			kept--
		}
		g.bytes += int64(len(text))
		a.mu.Lock()
		s.segments = slices.Concat(s.segments[:kept], []segment{g}) // readers have the old slice
		written(count)
		a.mu.Unlock()
		lines = lines[count:]
	}
	return a.keepSize(s)
}

// nextPart returns the segment for the first entry, and the text of all that go into it.
func (s *series) nextPart(lines []line, bytesMax int64) (g segment, text []byte, count int) {
	if len(s.segments) > 0 {
		g = s.segments[len(s.segments)-1]
	}
	fits := func(l line) bool {
		return g.bytes+int64(len(text)) < bytesMax && !l.time.Before(g.first) && l.time.Before(g.end())
	}
	if !fits(lines[0]) {
		g = segment{number: g.number + 1, first: lines[0].time}
	}
	for ; count < len(lines) && fits(lines[count]); count++ {
		text = append(text, '\n') // it ends a line that a power cut has left incomplete
		text = append(text, lines[count].json...)
	}
	return g, text, count
}

// appendTo leaves a segment as it was if it fails.
func (s *series) appendTo(g segment, text []byte) error {
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(s.path(g), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err = file.WriteAt(text, g.bytes); err == nil {
		err = file.Sync()
	}
	switch {
	case err != nil && g.bytes == 0:
		return errors.Join(err, os.Remove(s.path(g)))
	case err != nil:
		return errors.Join(err, file.Truncate(g.bytes))
	}
	return nil
}

func (s *series) bytes() (sum int64) {
	for _, g := range s.segments {
		sum += g.bytes + blockBytes
	}
	return sum
}

// keepSize deletes the oldest files of a series that is too large, and records that.
func (a *Archive) keepSize(s *series) error {
	for len(s.segments) > 1 && s.bytes() > a.seriesBytesMax() {
		oldest := s.segments[0]
		newest, err := s.newestIn(oldest)
		if err != nil {
			newest = s.segments[1].first
		}
		a.mu.Lock()
		s.gaps.Cut = max(s.gaps.Cut, newest.UnixMicro())
		a.mu.Unlock()
		if err := a.delete(s, oldest); err != nil {
			return err
		}
		if !s.warned && time.Since(newest) < a.Retention {
			s.warned = true
			a.Log.Warn("events are deleted before the end of their retention; raise EventsMiB=", "series", s.name)
		}
	}
	return a.saveGaps(s)
}

func (a *Archive) saveGaps(s *series) error {
	a.mu.Lock()
	now := s.gaps
	a.mu.Unlock()
	if now == s.saved {
		return nil
	}
	text, _ := json.Marshal(now) // numbers always have a JSON form
	if err := atomicfile.WritePrivate(filepath.Join(s.dir, gapsFile), text); err != nil {
		return err
	}
	s.saved = now
	return nil
}

func (a *Archive) deleteBefore(s *series, before time.Time) (err error) {
	for _, g := range s.segments {
		if g.end().Before(before) {
			err = errors.Join(err, a.delete(s, g))
		}
	}
	return err
}

func (a *Archive) delete(s *series, g segment) error {
	if err := os.Remove(s.path(g)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	s.segments = slices.DeleteFunc(slices.Clone(s.segments), func(other segment) bool { return other == g })
	return nil
}
