package purger

import (
	"context"
	"sync"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

const discardMax = 20 * time.Second

// deleteImages deletes the records, after which the keepers remove their copies. Other machines are told to.
func (a *attempt) deleteImages(ctx context.Context) {
	var keys []string
	for id := range a.record.Contents.Images {
		keys = append(keys, registry.ImageKey(id))
	}
	if len(keys) == 0 {
		return
	}
	if names := a.judge.Unshared(a.record.Contents); len(names) > 0 {
		a.discardFetched(ctx, calls.ImageNames{Images: names})
	}
	a.did("delete its images", a.deleteKeys(ctx, keys))
}

// discardFetched waits for no machine that is off: an unused copy expires, and is the first to give way.
func (a *attempt) discardFetched(ctx context.Context, names calls.ImageNames) {
	ctx, cancel := context.WithTimeout(ctx, discardMax)
	defer cancel()
	var asking sync.WaitGroup
	defer asking.Wait()
	for _, id := range a.record.Fetchers {
		m := registry.MachineID(id)
		if !a.judge.Machine(m).Reachable() {
			continue
		}
		client, err := a.Peer(a.judge.Snapshot, m)
		asking.Go(func() {
			if err == nil {
				err = rpc.Send(ctx, client, calls.LocalDiscardImagesCall, names)
			}
			if err != nil {
				a.Log.Warn("images of a purged application stay until they expire", "set", a.judge.Set, "machine", m, "error", err)
			}
		})
	}
}
