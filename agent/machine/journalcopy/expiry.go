package journalcopy

import (
	"errors"
	"slices"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

// ExpireEvents deletes the copied events from before a time. clusterd's own lines include events.
func (s *Store) ExpireEvents(before time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.load()
	isOld := func(entry []byte) bool {
		e, bad := api.ParseJournalEntry(entry)
		return bad != nil || e.Time.Before(before)
	}
	for _, c := range s.copies {
		for _, stream := range []monitorcalls.JournalStream{monitorcalls.AuditStream, monitorcalls.EventStream,
			monitorcalls.DaemonStream} {
			lines, failed := s.Lines(c.Machine, stream)
			if len(lines) > 0 && isOld(lines[len(lines)-1]) {
				failed = s.rewrite(c.file(stream), slices.DeleteFunc(lines, isOld))
			}
			err = errors.Join(err, failed)
		}
	}
	return err
}
