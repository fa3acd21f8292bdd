package replicator

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/functional/testutil/needs"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
)

//test:slow it runs the real restic
func TestRepositoryThatIsDamagedFailsBackupsUntilItIsRepaired(t *testing.T) {
	needs.Program(t, "restic", "restic")
	dir := t.TempDir()
	secret := []string{"RESTIC_PASSWORD=horse", "RESTIC_REPOSITORY=" + dir}
	repo, err := restic.Parse([]byte(strings.Join(secret, "\n")))
	must(t, err)
	repo.CacheDir, repo.Urgent = t.TempDir(), true
	must(t, repo.Init(t.Context()))
	byHand := func(args ...string) string {
		cmd := exec.Command("restic", append(args, "--no-cache")...)
		cmd.Env = secret
		out, err := cmd.CombinedOutput()
		t.Logf("restic %s: %v\n%s", args, err, out)
		return string(out)
	}
	withRig(t, func(r *rig) {
		beforeRestore(r)
		d := r.a.replicator.find("data")
		o := order{Dataset: proto.CloneOf(d.next.Load().Dataset)}
		o.Backup = &registry.BackupOrder{Secret: "backup"}
		var good string
		backUp := func() error {
			repos := map[string]*restic.Repository{"backup": repo}
			made, _, err := d.backups.sendBackups(r.a.ctx, o, repos, []string{"wal"}, d.backups.partAlone(api.BackupRequest{}))
			if err == nil {
				good = made.Backups[0].ID
			}
			return err
		}
		restore := func() error {
			return d.backups.unpack(r.a.ctx, repo, volumecalls.Backup{Volume: "wal", Of: "wal", ID: good}, r.TempDir(),
				func(int64) {})
		}
		namesDamage := func(step string, err error) {
			r.Logf("%s: %v", step, err)
			if !regexp.MustCompile(`repository is damaged.*verification failed.*check --read-data.*rebuild-index`).MatchString(fmt.Sprint(err)) {
				r.Errorf("%s does not name the damage and its remedy", step)
			}
		}
		must(r.T, backUp())
		packs, _ := filepath.Glob(dir + "/data/*/*")
		for _, pack := range packs {
			content, err := os.ReadFile(pack)
			must(r.T, err)
			content[20]++
			must(r.T, os.Remove(pack))
			must(r.T, os.WriteFile(pack, content, 0o600))
		}
		namesDamage("the restore", restore())
		namesDamage("the next backup", backUp())
		if !r.Failed() && !exists(d.readBackFile()) {
			r.Error("a failed backup has ended the reading back")
		}

		named := byHand("check", "--read-data")
		for _, pack := range packs {
			if strings.Contains(named, filepath.Base(pack)) {
				must(r.T, os.Remove(pack))
			}
		}
		byHand("rebuild-index")
		must(r.T, backUp())
		repo.CacheDir = ""
		must(r.T, restore())
		if exists(d.readBackFile()) {
			r.Error("backups are still read back after a sound one")
		}
	})
}
