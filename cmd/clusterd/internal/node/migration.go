package node

import (
	"context"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/migrate"
)

// migrateAndCache migrates the store's records, and then runs the copy of that store until ctx ends.
//
// The API and the engine read the copy, so both wait for the migration, and never see an old form.
// Without a quorum the copy could not be filled either, and a full store holds nothing up. The agent
// and the gate don't wait: units stay as they are.
func migrateAndCache(ctx context.Context, store *migrate.Store, copied *registry.Cache) error {
	if err := store.Migrate(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	wait := start(ctx, cancel, []task{{"migration", loop(func(ctx context.Context) { store.Finish(ctx, copied) })}})
	defer wait()
	defer cancel(nil)
	return copied.Run(ctx)
}
