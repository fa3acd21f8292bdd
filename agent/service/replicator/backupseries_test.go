package replicator

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

//test:slow it runs the real restic
func TestRepositoryTakesNothingFromAFormerPrimaryOrADrill(t *testing.T) {
	needs.Program(t, "restic", "restic")
	repo, err := restic.Parse([]byte("RESTIC_PASSWORD=horse\nRESTIC_REPOSITORY=" + t.TempDir()))
	must(t, err)
	repo.CacheDir = t.TempDir()
	must(t, repo.Init(t.Context()))
	withRig(t, func(r *rig) {
		beforeRestore(r)
		d := r.a.replicator.find("data")
		for _, step := range []struct {
			name, cluster, history string // the history is that of wal
			term                   uint64
			volumes                string
			takeOver               bool
			want                   int // backups
		}{
			{"the new holder", "a.1", "H", 10, "wal", false, 1},
			{"the former one, which is cut off", "a.1", "H", 9, "wal", false, 0},
			{"a drill fills a volume that has no backup", "b.1", "copy-N", 11, "data wal", false, 0},
			{"it takes over", "b.1", "copy-N", 11, "wal", true, 1},
			{"a new volume with an old name holds up no other", "b.1", "M", 11, "data wal", false, 1},
		} {
			o := order{Dataset: proto.CloneOf(d.next.Load().Dataset)}
			o.Term.Count, o.Backup = step.term, &registry.BackupOrder{Secret: "backup"}
			d.replicator.mu.Lock()
			d.replicator.cluster = step.cluster
			d.replicator.mu.Unlock()
			must(r.T, d.backups.setHistory("wal", step.history))
			repos := map[string]*restic.Repository{"backup": repo}
			part := d.backups.partAlone(api.BackupRequest{TakeOver: step.takeOver})
			made, _, err := d.backups.sendBackups(r.a.ctx, o, repos, strings.Fields(step.volumes), part)
			if refused := strings.HasSuffix(fmt.Sprint(err), "--take-over"); len(made.Backups) != step.want || refused != (step.want == 0) {
				r.Errorf("%s: made %v, with %v", step.name, made.Backups, err)
			}
		}
	})
}
