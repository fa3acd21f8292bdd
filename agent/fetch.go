package agent

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"time"

	"github.com/clusterd/clusterd/agent/hook"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// fileCache holds the unit files that were fetched for the next round. Only the loop touches it.
type fileCache struct {
	content map[unit.Hash][]byte
	asked   map[unit.Hash]bool  // to be fetched; true while that is under way
	missing map[unit.Hash]error // that the registry does not have
}

// wanted is the file that a unit is to have; nil when it has to be fetched first.
func (c *fileCache) wanted(m *managed) ([]byte, error) {
	h := m.want.File
	switch {
	case m.hash == h:
		return m.source, nil
	case c.content[h] != nil:
		return c.content[h], nil
	case c.missing[h] != nil:
		return nil, c.missing[h]
	}
	if _, ok := c.asked[h]; !ok {
		c.asked[h] = false
	}
	return nil, nil
}

// fetching says that a file is on its way.
func (c *fileCache) fetching() bool {
	for _, underWay := range c.asked {
		if underWay {
			return true
		}
	}
	return false
}

// fetch gets the files that were asked for.
func (a *Agent) fetch(ctx context.Context) {
	for h, underWay := range a.files.asked {
		if underWay {
			continue
		}
		a.files.asked[h] = true
		a.workers.Go(func() {
			content, err := hook.FetchFile(ctx, a.Store, h)
			if err == nil {
				err = a.hooks.Notify(ctx, hook.Fetched, hook.Unit{Hash: h, Source: content})
			}
			a.post(ctx, func() { a.fetched(ctx, h, content, err) })
		})
	}
}

func (a *Agent) fetched(ctx context.Context, h unit.Hash, content []byte, err error) {
	delete(a.files.asked, h)
	if err == nil {
		a.files.content[h] = content
	} else {
		level, pause := slog.LevelWarn, retryMax
		var disk *fs.PathError
		switch {
		case errors.Is(err, registry.ErrNotFound) || errors.Is(err, registry.ErrUnreadable) || errors.As(err, &disk):
			a.files.missing[h] = err
		case registry.Unanswered(err): // as while etcd's leader changes
			level, pause = slog.LevelDebug, time.Second+backoff.Random(time.Second)
		}
		a.Log.Log(ctx, level, "unit file not fetched", "file", h, "error", err)
		time.AfterFunc(pause, func() {
			a.post(ctx, func() { delete(a.files.missing, h); a.markUnitsWanting(h) })
		})
	}
	if err == nil || a.files.missing[h] != nil {
		a.markUnitsWanting(h)
	}
}

// markUnitsWanting marks the units that want a file.
func (a *Agent) markUnitsWanting(h unit.Hash) {
	for u, m := range a.units {
		if m.want != nil && m.want.File == h {
			a.dirty[u] = true
		}
	}
}
