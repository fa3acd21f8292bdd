package restore

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/internal/siterestore"
	"github.com/clusterd/clusterd/registry/store/backup"
)

// Serve answers one request of clusterctl machine add --restore, in place of Open and Run.
func (r *Request) Serve(ctx context.Context, c config.Config, in io.Reader, out io.Writer) error {
	var asked siterestore.Request
	if err := json.NewDecoder(in).Decode(&asked); err != nil {
		return fmt.Errorf("read the client's request: %w", err)
	}
	found, err := r.answer(ctx, c, asked)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(found)
}

func (r *Request) answer(ctx context.Context, c config.Config, asked siterestore.Request) (siterestore.Backup, error) {
	_, err := identity.Read(c.DataDir)
	isRepeated := err == nil && asked.Agreed == nil
	if isRepeated {
		asked.LeaveStopped = nil // the latest backup may be the restored cluster's, which has them stopped
	}
	if err := r.openFor(ctx, asked); err != nil {
		return siterestore.Backup{}, err
	}
	saved := r.stored.Cluster
	found := siterestore.Backup{ID: r.stored.ID, Cluster: saved.ID, StaleSecret: r.staleSecret}
	if isRepeated {
		return found, nil // the client compares the clusters, and finishes an interrupted restore
	}
	var plan strings.Builder
	r.Stdout = &plan
	errNotAgreed := errors.New("not agreed yet")
	err = r.Run(ctx, c, func() error {
		plan.WriteString("The cluster knows no change since the backup:\n")
		r.printCautions(saved)
		NoteQuota(&plan, c, saved)
		found.Plan = plan.String()
		found.HasSurvivors = !r.alone
		r.Stdout = io.Discard // the client takes the next steps itself
		switch {
		case asked.Agreed == nil:
			return errNotAgreed
		case asked.Agreed.HasSurvivors != found.HasSurvivors:
			return errors.New("a machine of the cluster has begun or ceased to answer since the plan was shown")
		}
		return nil
	})
	if errors.Is(err, errNotAgreed) {
		return found, nil
	}
	return found, err
}

func (r *Request) openFor(ctx context.Context, asked siterestore.Request) error {
	r.Repository = true
	r.repositoryText = asked.Repository
	r.BackupID = asked.BackupID
	r.LeaveStopped = asked.LeaveStopped
	r.AllowMissingImages = asked.AllowMissingImages
	if asked.Agreed != nil {
		r.BackupID = asked.Agreed.ID
	}
	keys, err := backup.ParseKey(asked.Key, func() (string, error) { return asked.Passphrase, nil })
	if err != nil {
		return err
	}
	return r.Open(ctx, keys)
}
