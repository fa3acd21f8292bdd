package engine

import (
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/apps"
)

func TestReleaseAsksABarrierForAMigrationThatRemains(t *testing.T) {
	for service, want := range map[string]bool{"Type=oneshot\nRemainAfterExit=yes\n": true, "RemainAfterExit=yes\n": false} {
		s := newBenchSet(t)
		const text = "[Container]\nImage=app\nVolume=rows%i:/rows\n[Service]\n"
		s.release(1, text)
		rows := &registry.Dataset{Volumes: []string{"rows0"}, Primary: string(s.x.Cluster.PlacedOn("load@0.service")[0]), Copies: 1, Started: true, Term: &registry.Term{Epoch: s.x.Identity.Epoch, Count: 1}}
		s.write(rows.Puts("rows0"))
		s.propose(1, text+service)
		for range 100 {
			stored, _ := s.m.Get(registry.DatasetKey("rows0"))
			rows, _ = registry.Decode[registry.Dataset](stored)
			if set, _, _ := apps.Read(s.m, "load"); !apps.UnderWay(apps.Latest(set)) || rows.GetBarrierAsked() > 0 {
				break
			}
			s.pass()
		}
		if asked := rows.GetBarrierAsked() > 0; asked != want {
			t.Errorf("%q: %v", service, rows)
		}
	}
}
