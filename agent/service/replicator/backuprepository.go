package replicator

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/volume/repository"
)

// openRepository returns a volume's repository, ready to be written to.
func (b *backups) openRepository(ctx context.Context, o order, volume string, replace bool) (*restic.Repository, error) {
	if err := repository.CheckWriter(o.clusterID); err != nil {
		return nil, err
	}
	repo, err := b.secrets.repository(o.backupOf(volume))
	if err != nil {
		return nil, err
	}
	b.mu.Lock()
	// Backups were made, but the cluster has not recorded their repository. It must exist all the same.
	hasUnrecordedBackups := b.state.GetLastUnixMs() != 0 && !b.state.Identified
	b.mu.Unlock()
	err = repo.Open(ctx, restic.Opening{
		Machine: b.replicator.machine, Program: fmt.Sprintf("%x", sha256.Sum256([]byte(b.name))),
		Replace: replace, Expected: hasUnrecordedBackups && exists(b.historyFile(volume)),
		Ask: b.replicator.reportSighting,
	})
	if errors.Is(err, repository.ErrUnknown) {
		return nil, &refusedBackup{fmt.Sprintf("secret %s: %v; or go on without the earlier backups", o.Backup.For(volume).Secret, err),
			"clusterctl volume backup " + volume + " --new-repository"}
	} else if err != nil {
		return nil, err
	}
	return repo, nil
}

func (k *replicator) reportSighting(ctx context.Context, s repository.Sighting) (repository.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*answerMax)
	defer cancel()
	answer, err := rpc.Do(ctx, k.control, repository.SightCall, s)
	return k.settleSighting(s, answer, err)
}

// settleSighting remembers a repository that the cluster has accepted, so that backups to it go on
// while the registry is down.
func (k *replicator) settleSighting(s repository.Sighting, answer repository.Answer, unanswered error) (repository.Answer, error) {
	k.sighting.Lock()
	defer k.sighting.Unlock()
	file := filepath.Join(k.store.Volumes().PoolDir(), ".repository."+s.Location)
	text, _ := os.ReadFile(file) // one that can't be read counts as none
	accepted := registry.Encode(repository.Accept(nil, s))
	switch {
	case unanswered != nil && s.ID != "" && bytes.Equal(text, accepted):
		return repository.Answer{Verdict: repository.Use}, nil
	case unanswered != nil:
		return answer, fmt.Errorf("ask the cluster which repository to use: %w", unanswered)
	case answer.Verdict == repository.Use && !bytes.Equal(text, accepted):
		pool := k.store.Volumes().PoolDir()
		if err := k.host.WriteSync(pool, file, accepted); err != nil { // a full pool must not end the backups
			k.log.Warn("identity of a backup repository not saved", "error", err)
		}
	}
	return answer, nil
}

// refusedBackup is a failure that lasts until somebody decides.
type refusedBackup struct{ why, command string }

func (r *refusedBackup) Error() string { return r.why + ": " + r.command }

// takeOverError is a refusedBackup that a take-over alone would end.
type takeOverError struct{ error }

func (e takeOverError) Unwrap() error { return e.error }

// needsTakeOver says that a backup was refused because another cluster or primary has its series.
func needsTakeOver(err error) bool {
	return errors.As(err, &takeOverError{})
}

// checkSeries refuses a backup that would become the latest of another volume's or cluster's series.
func checkSeries(volume string, own restic.Labels, latest restic.Snapshot, in api.BackupRequest) error {
	otherCluster, otherVolume := own.Conflicts(latest)
	command := "clusterctl volume backup " + volume
	overtaken := own.IsOvertakenBy(latest)
	if otherCluster || overtaken {
		command += " --take-over"
	}
	switch supersedes := in.Supersede && volume == in.Volume; {
	case otherVolume && !supersedes:
		return &refusedBackup{"the repository has backups of another volume named " + volume + ", which this one would hide; restore them",
			fmt.Sprintf("clusterctl volume restore %s --from-backup --replace --stop; or keep the present data: %s --supersede", volume, command)}
	case overtaken && !in.TakeOver:
		return takeOverError{&refusedBackup{fmt.Sprintf("the latest backup of %s is from a later primary; if this machine has the right data, continue its backups", volume), command}}
	case otherCluster && !in.TakeOver:
		why := fmt.Sprintf("the latest backup of %s is from another cluster, or from before this one was restored or upgraded; "+
			"in a drill, leave it so; if no other cluster makes these backups any more, continue them", volume)
		if otherVolume {
			return &refusedBackup{why, command + " --supersede"}
		}
		return takeOverError{&refusedBackup{why, command}}
	}
	return nil
}

// backupLabels are those of a volume's next backup, without the instant.
func (b *backups) backupLabels(o order, volume string) (restic.Labels, error) {
	history, err := b.backupHistory(volume)
	b.replicator.mu.Lock()
	defer b.replicator.mu.Unlock()
	term := restic.Term{Dataset: b.name, Epoch: o.GetTerm().GetEpoch(), Count: o.GetTerm().GetCount()}
	return restic.Labels{History: history, Cluster: b.replicator.cluster, Term: term}, err
}

// historyAfterRestore lets later backups follow the latest one, unless that is another cluster's.
func (b *backups) historyAfterRestore(volume string, latest restic.Snapshot) string {
	own, _ := b.backupLabels(*b.next.Load(), volume) // a history that can't be read gives no right
	return own.HistoryAfterRestore(latest, b.newHistory())
}
