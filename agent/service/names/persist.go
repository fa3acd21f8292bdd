package names

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// saveEvery is how soon news of a name is written to the disk.
const saveEvery = time.Second

// Open loads what a cache kept in a file before, so that it has answers at once after a
// restart, whether a control machine answers or not.
func (b *Cache) Open(file string) error {
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var saved []api.NamedUnits
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil {
		return fmt.Errorf("read the names known before: %w", err)
	}
	told := make(chan struct{})
	close(told)
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range saved[:min(len(saved), namesMax)] {
		b.names[n.Name] = &cacheEntry{told: told, known: true, found: n, asked: time.Now()}
	}
	b.wake()
	return nil
}

// Keep writes what is known into a file whenever it has changed, until ctx ends, and once
// more then.
func (b *Cache) Keep(ctx context.Context, file string) {
	failed := false
	for last := false; !last; {
		last = !backoff.SleepToNext(ctx, saveEvery)
		err := b.save(file)
		if err != nil && !failed {
			b.log.Warn("cache of names not saved for a restart", "error", err)
		}
		failed = err != nil
	}
}

func (b *Cache) save(file string) error {
	b.mu.Lock()
	dirty := b.dirty
	b.dirty = false
	known := []api.NamedUnits{}
	if dirty {
		for _, p := range b.names {
			if p.known {
				known = append(known, p.found)
			}
		}
	}
	b.mu.Unlock()
	if !dirty {
		return nil
	}
	data, err := json.Marshal(known)
	if err == nil {
		err = atomicfile.Write(file, data, 0o644)
	}
	if err != nil {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.dirty = true
	}
	return err
}
