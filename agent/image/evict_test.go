package image

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

func everything(*Image) bool { return true }

func TestEvictionGoesOnBesideAPull(t *testing.T) {
	store, put := newStore(t)
	must(t, store.Hold(t.Context(), "web", put("held", "h")))
	old := put("old", "base", "o")
	pull, err := store.BeginClaiming(t.Context())
	must(t, err)
	defer pull.Close()
	must(t, pull.Claim(DigestOf([]byte("base"))))
	found, err := store.Inventory()
	must(t, err)
	if slices.Contains(found.Loose, old.DiffIDs[0]) || !slices.Contains(found.Loose, old.DiffIDs[1]) {
		t.Errorf("loose are %v, of the claimed layer and the other in %v", found.Loose, old.DiffIDs)
	}

	_, err = store.Evict(t.Context(), everything)
	must(t, err)
	if names(t, store) != "held" || !store.HasLayer(old.DiffIDs[0]) || store.HasLayer(old.DiffIDs[1]) {
		t.Errorf("it has left the images %q, and the layers %q", names(t, store), layersHere(t, store))
	}
	if _, err := store.Blob(old.ConfigID); err == nil {
		t.Error("the image's configuration is still here")
	}
	if err := store.Hold(t.Context(), "late", old); !errors.Is(err, ErrDamaged) {
		t.Errorf("a container that comes too late: %v", err)
	}

	pull.Close()
	_, err = store.Evict(t.Context(), everything)
	must(t, err)
	if got := layersHere(t, store); got != "h" {
		t.Errorf("after the pull has given up, the layers are %q", got)
	}
}

func TestEvictionWaitsForAReader(t *testing.T) {
	store, put := newStore(t)
	put("saved", "s")
	saving, err := store.Begin(t.Context())
	must(t, err)
	defer saving.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := store.Evict(ctx, everything); !errors.Is(err, errLocked) || names(t, store) != "saved" {
		t.Errorf("it has left %q: %v", names(t, store), err)
	}
}

func TestAHeldImageIsWholeWhateverIsEvicted(t *testing.T) {
	store, put := newStore(t)
	for range 30 {
		img := put("app", "a", "b")
		evicted := make(chan error)
		go func() {
			_, err := store.Evict(t.Context(), everything)
			evicted <- err
		}()
		held := store.Hold(t.Context(), "web", img)
		must(t, <-evicted)
		if _, err := store.held("web"); held == nil && err != nil {
			t.Fatalf("a held image is not whole: %v", err)
		}
		must(t, store.Release("web"))
	}
}
