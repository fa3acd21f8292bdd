package networks

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// Callers reset their connections to an address that is missing from even one view.
func TestAnInstanceOnAGrantIsInEveryView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, address := shopCluster(t), netip.MustParseAddr(webA.address)
		d := &registry.Dataset{Primary: "a", Standbys: []string{"b"}, Users: []string{string(webA.unit)},
			Grant: &registry.StandbyGrant{Primary: "a", Grantors: []string{"b"}, Open: true}}
		c.write(append(d.Puts("rows"), webA.reported(func(o *registry.Observed) { o.Granted = true }),
			put(registry.ReplicaReportsOf("b")+"rows", &registry.DatasetReplica{HearsPrimary: true}))...)
		f, runs := c.join("c", shop), false
		expect := func(when string, want bool) {
			t.Helper()
			for step := range 400 {
				for _, v := range c.received(f) {
					runs = slices.Contains(v.Running, address) && !v.Peers[0].Lost
				}
				if isDue := want || step > 30; isDue && runs != want {
					t.Fatalf("%s, after %v: it runs: %t", when, time.Duration(step)*10*time.Millisecond, runs)
				}
			}
		}
		expect("at first", true)
		c.lock.Lock()
		c.unheard["a"] = true
		c.lock.Unlock()
		c.write(drop(registry.AliveKey("a")))
		expect("while its machine dies", true)
		d.Grant.RunsOn = true
		c.write(d.Puts("rows")...)
		expect("once the leader has recorded the grant", true)
		d.Phase = registry.DatasetPhase_DATASET_ELECTING
		c.write(d.Puts("rows")...)
		expect("in an election", false)
	})
}
