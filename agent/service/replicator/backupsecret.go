package replicator

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// secretsReadEvery is how often the secrets are compared while restic runs.
const secretsReadEvery = 500 * time.Millisecond

var errSecretChanged = errors.New("the repository's secret has changed meanwhile; try again")

// secretValues are the texts of secrets by their files.
type secretValues map[string]string

// readSecrets returns the secrets of all the repositories in an order.
func (d *dataset) readSecrets(o order) secretValues {
	values := secretValues{d.secretFile(o): ""}
	for _, volume := range o.Volumes {
		values[d.secretFile(o.backupOf(volume))] = ""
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
func (d *dataset) newestSecretTime() time.Time {
	newest := d.secretTime(d.order)
	for _, volume := range d.order.Volumes {
		if at := d.secretTime(d.order.backupOf(volume)); at.After(newest) {
			newest = at
		}
	}
	return newest
}

// failedWithEarlierSecret stands for a cause that may no longer hold. The backup is still missing.
const failedWithEarlierSecret = "that was with an earlier secret; it is being tried with the new one"

// forgetOutdatedFailure is for the start of a retry, which may take hours. The lock is held.
func (d *dataset) forgetOutdatedFailure() {
	b := &d.backups
	if !b.triedWith.IsZero() && d.newestSecretTime().After(b.triedWith) {
		b.state.Failure = failedWithEarlierSecret
		b.state.Next = ""
	}
}

// untilSecretChanges interrupts an attempt when one of the order's secrets gets another value. Any
// failure with an outdated value becomes errSecretChanged.
func (d *dataset) untilSecretChanges(ctx context.Context, o order, attempt func(context.Context) error) error {
	values := d.readSecrets(o)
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
func (d *dataset) withCurrentSecrets(ctx context.Context, o order, attempt func(context.Context) error) error {
	for {
		err := d.untilSecretChanges(ctx, o, attempt)
		if !errors.Is(err, errSecretChanged) || ctx.Err() != nil {
			return err
		}
	}
}
