package imagehosts

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/images"
	"github.com/clusterd/clusterd/registry/store/mem"
	"github.com/clusterd/clusterd/registry/store/storetest"
)

// A restarted clusterd may be elected while its copy has the images, but not yet their users.
func TestNoImageExpiresBeforeTheUnitsAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := mem.New(mem.Options{})
		log := slog.New(slog.DiscardHandler)
		key := registry.ImageKey(images.ID(pushed()))
		ops := []registry.Op{{Key: registry.ImagesInUseKey, Value: []byte("yes")},
			{Key: key, Value: registry.Encode(pushed())}}
		written, err := store.Commit(t.Context(), nil, ops)
		if err != nil {
			t.Fatal(err)
		}
		resume := make(chan struct{})
		paused := storetest.PausedList{Store: store, Before: registry.UnitsPrefix, Resume: resume}
		copied := registry.NewCache(paused, []registry.Range{registry.Everything()}, log)
		go copied.Run(t.Context())
		go Run(t.Context(), copied, store, registry.Precondition{Key: registry.LeaderKey}, log)
		aMinuteLater := func() []registry.Record {
			<-time.After(time.Minute)
			found, err := store.Range(t.Context(), registry.Single(key))
			if err != nil {
				t.Fatal(err)
			}
			return found.Records
		}
		if got := aMinuteLater(); len(got) != 1 || got[0].Modified != written {
			t.Error("the image counts as unused although no unit was read")
		}
		close(resume)
		if len(aMinuteLater()) != 0 {
			t.Error("the image stays although no unit uses it")
		}
	})
}
