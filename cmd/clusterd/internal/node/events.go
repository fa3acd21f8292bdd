package node

import (
	"context"
	"time"

	"github.com/clusterd/clusterd/agent/machine/journalcopy"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
)

// lastEventsWait is how long a stopping clusterd waits for a disk to take its last events.
const lastEventsWait = 3 * time.Second

// openArchive returns the archive that gets the events of the log from now on.
func (d *daemon) openArchive() *journalcopy.Archive {
	archive := journalcopy.OpenArchive(journalcopy.ArchiveConfig{
		Dir: d.EventsDir(), Retention: d.EventsKeep, BytesMax: int64(d.EventsMiB) << 20,
		Machine: d.id.Machine, Hostname: identity.Hostname, Log: d.log,
		Journal: d.driver.Tools().Entries, Copies: journalcopy.NewStore(d.JournalsDir()),
	})
	if h, toJournal := d.log.Handler().(*journalHandler); toJournal {
		h.shared.events.Store(archive)
	}
	return archive
}

// runArchive is no task of the daemon, because it must outlast all that log events.
func runArchive(archive *journalcopy.Archive) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		archive.Run(ctx)
	}()
	return func() {
		cancel()
		select {
		case <-ended:
		case <-time.After(lastEventsWait):
		}
	}
}
