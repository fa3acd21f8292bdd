package lineage

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// stretchesMax bounds a line. The oldest stretches are forgotten.
const stretchesMax = 32

// TextMax bounds the length of [Line.String].
const TextMax = stretchesMax * 128

// stretch is a time in which one process served the volume. Its snapshots descend from each other.
type stretch struct {
	last        registry.SnapshotID // its term, and up to which sequence number it is a part of the line
	mark        uint64              // 0: not known
	beganUnixMs int64
}

func (s stretch) covers(other stretch) bool {
	sameMark := s.mark == other.mark || s.mark == 0 || other.mark == 0
	return sameMark && s.last.Term().Compare(other.last.Term()) == 0 && other.last.Sequence <= s.last.Sequence
}

// Line is the descent of a copy, from the oldest stretch on. No method changes it.
type Line []stretch

func (l Line) head() stretch {
	if len(l) == 0 {
		return stretch{}
	}
	return l[len(l)-1]
}

func (l Line) with(s stretch) Line {
	return append(slices.Clone(l[max(len(l)+1-stretchesMax, 0):]), s)
}

// Begin returns the line of a primary that begins to serve the copy with the line l.
func (l Line) Begin(term *registry.Term, random uint64, now time.Time) Line {
	return l.with(stretch{registry.SnapshotID{Epoch: term.GetEpoch(), Count: term.GetCount()}, max(random, 1), now.UnixMilli()})
}

// At extends a stored line to a snapshot: the one that contains it, or a writable copy's newest.
func (l Line) At(id registry.SnapshotID) Line {
	head := l.head()
	id.Nonce = 0
	switch {
	case id.Compare(head.last) <= 0:
		return l
	case len(l) == 0 || id.Term().Compare(head.last.Term()) > 0:
		return l.with(stretch{last: id})
	}
	head.last = id
	return l[:len(l)-1].with(head)
}

// Marked says whether the last primary drew a mark. Without one, [Line.Contains] only counts.
func (l Line) Marked() bool { return l.head().mark != 0 }

// Contains says that the other copy is this one, or an ancestor of it.
func (l Line) Contains(other Line) bool {
	return len(other) == 0 || slices.ContainsFunc(l, func(s stretch) bool { return s.covers(other.head()) })
}

// Lacks says that the other copy surely has writes that this one doesn't, of the term since or a later one.
func (l Line) Lacks(other Line, since *registry.Term) bool {
	last := other.head().last
	forgotten := len(l) == stretchesMax && last.Compare(l[0].last) <= 0
	return last.Term().Compare(since) >= 0 && !forgotten && !l.Contains(other)
}

// LeftAt is when a primary first served this copy apart from the other one; zero if none has.
// Stretches from before the other copy's last one don't count: the primary had abandoned them, and a
// second revert has brought them back. It returns false if the lines have no mark in common, or if
// there are only such stretches, which a clock that was set back can also cause.
func (l Line) LeftAt(other Line) (at time.Time, known bool) {
	abandoned := false
	for _, s := range slices.Backward(l) {
		if s.mark == 0 {
			continue
		}
		if slices.ContainsFunc(other, func(o stretch) bool { return o.mark == s.mark }) {
			return at, !abandoned || !at.IsZero()
		}
		if s.beganUnixMs < other.head().beganUnixMs {
			abandoned = true
			continue
		}
		at = time.UnixMilli(s.beganUnixMs)
	}
	return time.Time{}, false
}

// ServedAfter says that one primary served both copies last, and this one later. It is false for
// copies of different terms, whose times may be from different clocks.
func (l Line) ServedAfter(other Line) bool {
	sameClock := l.Marked() && other.Marked() && l.Term().Compare(other.Term()) == 0
	return sameClock && l.head().beganUnixMs > other.head().beganUnixMs
}

const stretchFormat = "%d.%d.%d/%x/%d"

// String is one line of text.
func (l Line) String() string {
	words := make([]string, len(l))
	for i, s := range l {
		words[i] = fmt.Sprintf(stretchFormat, s.last.Epoch, s.last.Count, s.last.Sequence, s.mark, s.beganUnixMs)
	}
	return strings.Join(words, " ")
}

// Parse returns the empty line for text that it can't read.
func Parse(text string) (l Line) {
	for word := range strings.FieldsSeq(text) {
		var s stretch
		_, err := fmt.Sscanf(word, stretchFormat, &s.last.Epoch, &s.last.Count, &s.last.Sequence, &s.mark, &s.beganUnixMs)
		if err != nil || len(l) == stretchesMax {
			return nil
		}
		l = append(l, s)
	}
	return l
}
