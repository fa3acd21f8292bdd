package replicator

import (
	"errors"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// awaitText polls until a standby's newest snapshot has a text. It gives up before the kernel
// would write dirty pages by itself, which by default is after 30 s.
func (s *site) awaitText(standby *machine, want string) {
	s.Helper()
	d := standby.find("data")
	var got []byte
	for end := time.Now().Add(25 * time.Second); time.Now().Before(end) && backoff.Sleep(s.ctx, 20*time.Millisecond); {
		d.mu.Lock()
		got, _ = os.ReadFile(d.path(d.newest()) + "/data/file")
		d.mu.Unlock()
		if string(got) == want {
			return
		}
	}
	s.Fatalf("the standby has %q, want %q", got, want)
}

// An append without fsync changes nothing that btrfs shows until the page is written.
func TestBufferedWritesAreReplicated(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "one")
	s.tell(func(*registry.Dataset) {})
	s.await(primary, "the volume is replicated", inSync)
	f, err := os.OpenFile(primary.store.Volumes().Dir("data")+"/file", os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	defer f.Close()
	_, err = f.WriteString(" two")
	must(t, err)
	s.awaitText(standby, "one two")
}

func TestFullStandbyKeepsOnlyItsNewestSnapshot(t *testing.T) {
	s, primary, standby := newSite(t)
	s.write(primary, "one")
	s.tell(func(*registry.Dataset) {})
	s.await(primary, "the volume is replicated", inSync)
	s.write(primary, "two")
	s.awaitText(standby, "two")
	d := standby.find("data")
	for end, left := time.Now().Add(time.Minute), 0; left != 1; {
		if time.Now().After(end) || !backoff.Sleep(s.ctx, 20*time.Millisecond) {
			t.Fatalf("the full standby has %d snapshots", left)
		}
		standby.mu.Lock()
		standby.trouble = errors.New("the pool is full") // until the replicator's next check
		standby.mu.Unlock()
		d.mu.Lock()
		d.receiver.answer(httptest.NewRecorder(), httptest.NewRequest("POST", "/", nil))
		left = len(d.snapshots)
		d.mu.Unlock()
	}
	s.write(primary, "three")
	s.awaitText(standby, "three")
}
