package replicator

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

// handOverToUnlisted returns once b, which is too slow for the confirming list, has a's last snapshot.
func (r *rig) handOverToUnlisted(standbys []string) (origin string) {
	r.keepLease()
	r.tell(func(o *registry.Dataset) { o.Standbys = standbys })
	r.replicate("on all")
	r.record()
	r.b.cut.Store(true)
	result := r.ask(stretch)
	r.await(r.a, "b is excused", func(c *registry.DatasetReplica) bool {
		return len(c.Confirming.Standbys) < len(standbys)
	})
	r.record()
	must(r.T, <-result)
	r.b.Inject(func(operation, _ string) error {
		if operation == "Received" {
			<-time.After(5 * time.Second)
		}
		return nil
	})
	r.tell(func(o *registry.Dataset) {
		o.Phase = registry.DatasetPhase_DATASET_HANDING_OVER
		o.Successor = "b"
	})
	r.pass(time.Minute)
	r.b.cut.Store(false)
	return r.await(r.a, "it has handed over", func(c *registry.DatasetReplica) bool { return c.HandedOver != "" }).HandedOver
}

// A hand-over ends neither the stretch nor the former primary's lease. Here only the successor
// learns of the new term, so the ingress asks the former primary about a write at the successor.
func TestFormerPrimaryConfirmsNothingAfterAHandOver(t *testing.T) {
	for name, standbys := range map[string][]string{
		"no standby is listed":      {"b"},
		"another standby is listed": {"b", "c"},
	} {
		t.Run(name, func(t *testing.T) {
			withConfirms(t, func(r *rig) {
				origin := r.handOverToUnlisted(standbys)
				r.a.deaf = true
				r.c.deaf = true
				r.tell(func(o *registry.Dataset) {
					o.Term.Count++
					o.Phase = registry.DatasetPhase_DATASET_SERVING
					o.Primary = "b"
					o.Standbys[0] = "a"
					o.Successor = ""
					o.Origin = origin
				})
				r.until("b serves", func() bool { return r.b.serves("data") })
				must(r.T, r.b.Write(r.b.file("data"), "only in the memory of b", false))
				if err := <-r.ask(stretch); err == nil {
					r.Error("a has confirmed a write that it has never seen")
				}
			})
		})
	}
}

func TestPrimaryConfirmsUntilItsSuccessorTakesOver(t *testing.T) {
	withConfirms(t, func(r *rig) {
		r.handOverToUnlisted([]string{"b"})
		must(r.T, <-r.ask(stretch))
	})
}
