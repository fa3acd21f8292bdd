package replicator

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// secretsReadEvery is how often the secrets are compared while restic runs.
const secretsReadEvery = 500 * time.Millisecond

var errSecretChanged = errors.New("the repository's secret has changed meanwhile; try again")

// backupSecrets reads the secrets that have the addresses and passwords of a dataset's repositories.
// They are files that arrive with the units, and may change at any time.
type backupSecrets struct {
	*datasetEnv
	layout
}

func (s *backupSecrets) secretFile(o order) string {
	return filepath.Join(s.replicator.secrets, o.Backup.GetUnit(), o.Backup.GetSecret())
}

// secretTime is zero if the secret is not here.
func (s *backupSecrets) secretTime(o order) (at time.Time) {
	if info, err := os.Stat(s.secretFile(o)); err == nil {
		return info.ModTime()
	}
	return at
}

func (s *backupSecrets) readSecret(o order) ([]byte, error) {
	name := o.Backup.Secret
	if text, wasSent := o.sentSecrets[name]; wasSent && len(text) == 0 {
		return nil, fmt.Errorf("the secret %s is not set; set it: clusterctl secret set %[1]s", name)
	} else if wasSent {
		return text, nil
	}
	text, err := os.ReadFile(s.secretFile(o))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("the secret %s is not set, or has not arrived with %s; set it: clusterctl secret set %[1]s", name, o.Backup.Unit)
	}
	return text, err
}

func (s *backupSecrets) repository(o order) (*restic.Repository, error) {
	name := o.Backup.Secret
	text, err := s.readSecret(o)
	if err != nil {
		return nil, err
	}
	repo, err := restic.Parse(text)
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", name, err)
	}
	repo.CacheDir = s.backupPath("cache")
	return repo, nil
}

// secretValues are the texts of secrets by their files.
type secretValues map[string]string

// readSecrets returns the secrets of all the repositories in an order.
func (s *backupSecrets) readSecrets(o order) secretValues {
	values := secretValues{s.secretFile(o): ""}
	for _, volume := range o.Volumes {
		values[s.secretFile(o.backupOf(volume))] = ""
	}
	for file := range values {
		text, _ := os.ReadFile(file) // the attempt reports an error
		values[file] = string(text)
	}
	return values
}

// areOutdated ignores a secret that has left with its unit.
func (v secretValues) areOutdated() bool {
	for file, was := range v {
		if text, err := os.ReadFile(file); err == nil && string(text) != was {
			return true
		}
	}
	return false
}

// newestSecretTime is the latest secretTime of the dataset's repositories. The lock is held.
func (b *backups) newestSecretTime() time.Time {
	o := b.dataset.appliedOrder()
	newest := b.secrets.secretTime(o)
	for _, volume := range o.Volumes {
		if at := b.secrets.secretTime(o.backupOf(volume)); at.After(newest) {
			newest = at
		}
	}
	return newest
}

// failedWithEarlierSecret stands for a cause that may no longer hold. The backup is still missing.
const failedWithEarlierSecret = "that was with an earlier secret; it is being tried with the new one"

// forgetOutdatedFailure is for the start of a retry, which may take hours. The lock is held.
func (b *backups) forgetOutdatedFailure() {
	if !b.triedWith.IsZero() && b.newestSecretTime().After(b.triedWith) {
		b.state.Failure = failedWithEarlierSecret
		b.state.Next = ""
	}
}

// untilSecretChanges interrupts an attempt when one of the order's secrets gets another value. Any
// failure with an outdated value becomes errSecretChanged.
func (s *backupSecrets) untilSecretChanges(ctx context.Context, o order, attempt func(context.Context) error) error {
	values := s.readSecrets(o)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watching.Go(func() {
		for backoff.Sleep(ctx, secretsReadEvery) {
			if values.areOutdated() {
				cancel(errSecretChanged)
			}
		}
	})
	err := attempt(ctx)
	if err != nil && values.areOutdated() {
		return errSecretChanged
	}
	return err
}

// withCurrentSecrets is untilSecretChanges, but begins the attempt again with each new value.
func (s *backupSecrets) withCurrentSecrets(ctx context.Context, o order, attempt func(context.Context) error) error {
	for {
		err := s.untilSecretChanges(ctx, o, attempt)
		if !errors.Is(err, errSecretChanged) || ctx.Err() != nil {
			return err
		}
	}
}
