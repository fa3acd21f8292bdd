package server

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

func TestOneMachineCreatesARepository(t *testing.T) {
	r := newRig(t)
	sighting, verdicts := repository.Sighting{Location: strings.Repeat("a", 64)}, make([]string, 4)
	var machines sync.WaitGroup
	for i := range verdicts {
		client := r.as(pki.Machine, fmt.Sprintf("%032d", i))
		machines.Go(func() {
			answer, err := rpc.Do(r.ctx, client, repository.SightCall, sighting)
			verdicts[i] = fmt.Sprint(answer.Verdict, err)
		})
	}
	machines.Wait()
	creator := r.as(pki.Machine, fmt.Sprintf("%032d", max(0, slices.Index(verdicts, "create<nil>"))))
	slices.Sort(verdicts)
	r.wantText("at once", fmt.Sprint(verdicts), "[create<nil> wait<nil> wait<nil> wait<nil>]")
	sighting.ID = strings.Repeat("b", 64)
	report := func() registry.Revision {
		_, err := rpc.Do(r.ctx, creator, repository.SightCall, sighting)
		must(t, err)
		found, err := r.store.Range(r.ctx, registry.Prefix(registry.RepositoriesPrefix))
		must(t, err)
		return found.Records[0].Modified
	}
	if first := report(); report() != first {
		t.Error("each backup writes the record")
	}
	if _, err := rpc.Do(r.ctx, creator, repository.SightCall,
		repository.Sighting{Location: "/mnt"}); api.ExitCode(err) != 2 {
		t.Errorf("a location that is no hash: %v", err)
	}
}

func TestCopyOfASetSharesItsRepository(t *testing.T) {
	newRig(t).mustApplyAll(
		intoSet("blog", "db.service", confinedBase+"Volume=posts:/d\n[X-Cluster]\nBackup=daily\n"),
		intoSet("stg", "stg-db.service", confinedBase+"Volume=stg-posts:/d\n[X-Cluster]\nBackup=daily\nAppliedAs=stg\n"))
}

func TestDeployerDoesNotChooseTheRepository(t *testing.T) {
	r := newRig(t)
	const text = confinedBase + "Volume=posts:/d\n[X-Cluster]\nBackup=daily\nBackupSecret=far\nBackupKeep=daily="
	r.mustApplyAll(intoSet("shop", "db.service", text+"30\n"))
	deployer := r.deployer("shop")
	refused := func(name string) {
		if got := r.setValues(deployer, "", name+"=x"); !strings.HasPrefix(got, "exit 5") || !strings.Contains(got, "for backups") {
			t.Errorf("secret %s: %s", name, got)
		}
	}
	refused("backup")
	refused("far")
	r.setValues(r.client, "shop", "far=RESTIC_REPOSITORY=/mnt")
	refused("far")
	if _, err := deployer.Apply(r.ctx, intoSet("shop", "db.service", text+"1\n")); api.ExitCode(err) != api.ExitRefused {
		t.Errorf("a shorter retention: %v", err)
	}
}
