package registry

import (
	"context"
	"iter"

	"github.com/clusterd/clusterd/registry/store/packedmap"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// unpackedMax is how many changes are gathered before they are packed: packing them
// together is less work.
const unpackedMax = 4096

// span is a range that is followed, with what is needed to find changes that
// were missed.
type span struct {
	Range
	revision Revision // up to which everything was delivered
	watches  int      // made so far; the last one counts
	endWatch context.CancelFunc
	compacts backoff.Backoff // used while watches find their history lost and deliver nothing

	theirs   func(Range) iter.Seq2[string, Revision] // what the caller knows; nil: it is kept here
	ours     *packedmap.Map
	unpacked []packedmap.Change // not in ours yet
	listed   int                // records of the first list
}

func newSpan(r Range, known func(Range) iter.Seq2[string, Revision]) *span {
	return &span{Range: r, theirs: known, ours: packedmap.New(), endWatch: func() {}}
}

// known goes through the delivered keys in a part of the span.
func (s *span) known(r Range) iter.Seq2[string, Revision] {
	if s.theirs != nil {
		return s.theirs(r)
	}
	s.pack()
	to := r.To
	if to == "" {
		to = r.From + "\x00"
	}
	return func(yield func(string, Revision) bool) {
		for e := range s.ours.Range(r.From, to) {
			if !yield(e.Key, Revision(e.Modified)) {
				return
			}
		}
	}
}

func (s *span) addPart(p Part) {
	s.listed += len(p.Records)
	for _, rec := range p.Records {
		s.note(Event{Record: rec})
	}
}

func (s *span) apply(c Changes) {
	for _, e := range c.Events {
		s.note(e)
	}
	s.revision = c.Revision
}

func (s *span) note(e Event) {
	if s.theirs != nil {
		return
	}
	s.unpacked = append(s.unpacked, packedmap.Change{Entry: packedmap.Entry{Key: e.Key, Modified: int64(e.Modified)}, Delete: e.Deleted})
	if len(s.unpacked) >= unpackedMax {
		s.pack()
	}
}

func (s *span) pack() {
	s.ours.Apply(s.unpacked)
	s.unpacked = s.unpacked[:0]
}

// diff returns, as events, how a part differs from what is known of it.
func (s *span) diff(p Part) []Event {
	var events []Event
	gone := func(key string) {
		events = append(events, Event{Record: Record{Key: key, Modified: p.Revision}, Deleted: true})
	}
	next, stop := iter.Pull2(s.known(p.Range))
	defer stop()
	key, modified, more := next()
	for _, rec := range p.Records {
		for ; more && key < rec.Key; key, modified, more = next() {
			gone(key)
		}
		if same := more && key == rec.Key; !same || modified != rec.Modified {
			events = append(events, Event{Record: rec})
		}
		if more && key == rec.Key {
			key, modified, more = next()
		}
	}
	for ; more; key, _, more = next() {
		gone(key)
	}
	return events
}
