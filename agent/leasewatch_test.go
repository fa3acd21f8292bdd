package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// muteStore keeps a machine's signs of life from the registry.
type muteStore struct {
	registry.Store
	mute atomic.Bool
}

func (s *muteStore) KeepAlive(ctx context.Context, id registry.LeaseID) (time.Duration, error) {
	if s.mute.Load() {
		return 0, registry.ErrNoAnswer
	}
	return s.Store.KeepAlive(ctx, id)
}

// A machine that the cluster may have given up starts nothing new: the unit may run
// elsewhere by now, and the news of that may be on its way.
func TestSilentMachineStartsNothingNew(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		a := w.agent()
		store, muted := &muteStore{Store: a.Store}, a.Config
		muted.Store, a.presence.Config = store, &muted
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		w.settle()
		w.assign(web, "v1", registry.Target_LAUNCHED, 1)
		w.settle()
		w.want("while it is heard", w.manager.took(), "write web.service@"+hashOf("v1")+"; start web.service")
		store.mute.Store(true)
		time.Sleep(10 * time.Second)
		w.assign("old.service", "v1", registry.Target_LAUNCHED, 1)
		w.assign("new.service", "v1", registry.Target_LAUNCHED, 1)
		time.Sleep(10 * time.Second)
		w.want("while it is silent", w.manager.took(), "")
		store.mute.Store(false)
		w.commit(registry.Op{Delete: registry.Single(registry.AssignmentKey(me, "old.service"))})
		time.Sleep(5 * time.Second)
		w.want("once it counts again", w.manager.took(), "write new.service@"+hashOf("v1")+"; start new.service")
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
