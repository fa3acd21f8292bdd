package healthwatch

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/container/health"
)

// Files calls look with the name of each container that has a file in dir, and again
// when that changes or goes, until ctx ends or there is an error.
func Files(ctx context.Context, dir string, look func(name string)) error {
	return filesInBatches(ctx, dir, look, func() {})
}

// filesInBatches is Files, and calls done after each batch of names. The first batch has all of them.
func filesInBatches(ctx context.Context, dir string, look func(name string), done func()) error {
	files, err := kernelwatch.NewDir(dir, 0)
	if err != nil {
		return err
	}
	defer files.Close()
	for {
		names, err := files.Next(ctx)
		for _, name := range names {
			if name[0] != '.' { // half written
				look(name)
			}
		}
		done()
		if err != nil {
			return err
		}
	}
}

// Report is the health of a unit's container.
type Report struct {
	Status health.Status
	Why    string // what the check said that made it so, when it isn't healthy
}

// ReportOf is empty for a check that only runs by hand, until it has a result. Releases and routes
// would wait for it forever.
func ReportOf(dir *store.Dir, container string, h *store.Health) Report {
	if h.Status == health.Starting {
		if c, err := dir.Get(container); err == nil && c.Health.Interval == health.Never {
			return Report{}
		}
	}
	return Report{h.Status, h.Because}
}

// Units calls changed for each unit whose container has a check, and again when its
// status changes; with an empty report when that container is gone. It returns when ctx
// ends. It closes listed once it has told of the present containers, or has failed to read them.
func Units(
	ctx context.Context, dir *store.Dir, log *slog.Logger, listed chan<- struct{}, changed func(unit string, r Report),
) {
	noteListed := sync.OnceFunc(func() { close(listed) })
	told := map[string]Report{} // by unit
	units := map[string]string{}
	look := func(name string) {
		h, err := dir.Health().ReadNews(name)
		if err != nil || h.Unit != units[name] {
			if u := units[name]; u != "" {
				delete(units, name)
				delete(told, u)
				changed(u, Report{})
			}
		}
		if err != nil || h.Unit == "" {
			return
		}
		units[name] = h.Unit
		if r := ReportOf(dir, name, h); told[h.Unit] != r {
			told[h.Unit] = r
			changed(h.Unit, r)
		}
	}
	for ctx.Err() == nil {
		err := filesInBatches(ctx, dir.Health().Dir(), look, noteListed)
		noteListed()
		if errors.Is(err, os.ErrNotExist) {
			err = appears(ctx, dir.Health().Dir())
		}
		if err != nil && ctx.Err() == nil {
			log.Debug("health of containers not monitored", "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	}
}

// Changes calls changed whenever a file in dir may have come, changed or gone, until ctx ends.
// The directory itself may come and go.
func Changes(ctx context.Context, dir string, log *slog.Logger, changed func()) {
	follow(ctx, dir, log, func(string) { changed() }, changed)
}

// Names is [Files] for a directory that may come and go. It returns when ctx ends.
func Names(ctx context.Context, dir string, log *slog.Logger, look func(name string)) {
	follow(ctx, dir, log, look, func() {})
}

// follow calls lost whenever the watch has ended.
func follow(ctx context.Context, dir string, log *slog.Logger, look func(name string), lost func()) {
	for ctx.Err() == nil {
		err := appears(ctx, dir)
		if err == nil {
			err = Files(ctx, dir, look)
		}
		lost()
		if ctx.Err() == nil && !errors.Is(err, os.ErrNotExist) {
			log.Debug("directory not watched", "directory", dir, "error", err)
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
		}
	}
}

// appears waits until a directory is there: the first container with a check makes it.
func appears(ctx context.Context, dir string) error {
	exists := func() bool { _, err := os.Stat(dir); return err == nil }
	above := filepath.Dir(dir)
	if exists() || above == dir {
		return nil
	}
	if err := appears(ctx, above); err != nil {
		return err
	}
	files, err := kernelwatch.NewDir(above, unix.IN_CREATE)
	if err != nil {
		return err
	}
	defer files.Close()
	for err == nil && !exists() {
		_, err = files.Next(ctx)
	}
	return err
}
