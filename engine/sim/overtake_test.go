package sim

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/unit"
)

// TestReleaseOvertakesAStuckRollback has instances go back to a version that is broken, too, so that
// MinAvailable= stops their rollback. Just then, a release asks for that version, or for one that runs alike.
//
//test:norace it simulates many clusters
func TestReleaseOvertakesAStuckRollback(t *testing.T) {
	instances := func(text string) directory {
		return directory{template: text, "ins@1.service": text, "ins@2.service": text, "ins@3.service": text}
	}
	simulation(func(w *world) {
		w.hasData, w.healthy = true, map[unit.Name]time.Time{}
		w.shop = &shop{until: time.Now().Add(2 * time.Minute), plans: map[string]*planned{}, calm: true, requests: interferingMax}
		w.found()
		bad := "# broken\n" + instanceText
		w.apply("a", instances(bad), false)
		w.run(10 * time.Second)

		repaired := instances(instanceText)
		repaired["web10.service"] = "# broken\n[Unit]\nAfter=ins@1.service\n" + kinds["web"]
		w.apply("a", repaired, false)
		for w.shop.release.Phase != goingBack && time.Now().Before(w.shop.until) && !w.endless {
			w.run(10 * time.Millisecond)
		}
		w.run(20 * time.Millisecond)

		if w.seed%2 == 0 {
			bad += "Priority=1\n"
		}
		w.apply("a", instances(bad), false)
		w.run(5 * time.Second)
		w.awaitRelease()
		if r := w.shop.release; r.Number != 3 {
			w.broken("release %d is the last one", r.Number)
		}
	}, 30, 3).Run(t)
}
