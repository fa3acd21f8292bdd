package monitorcalls

import (
	"context"
	"fmt"
	"io"
	"iter"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

// ReadJournal yields the entries that from writes, up to the last or until ctx ends, which is not an error.
func ReadJournal(ctx context.Context, from func(context.Context, api.JournalRequest, io.Writer) error, r api.JournalRequest) iter.Seq2[api.JournalEntry, error] {
	return func(yield func(api.JournalEntry, error) bool) {
		ctx, cancel := context.WithCancel(ctx)
		out, in := io.Pipe()
		var reading sync.WaitGroup
		defer reading.Wait()
		defer out.Close()
		defer cancel()
		reading.Go(func() { in.CloseWithError(from(ctx, r, in)) })
		for e, err := range api.JournalEntries(out) {
			if ctx.Err() != nil || !yield(e, err) {
				return
			}
		}
	}
}

// JournalTime is a time as journalctl reads it.
func JournalTime(t time.Time) string { return fmt.Sprintf("@%d.%06d", t.Unix(), t.Nanosecond()/1000) }
