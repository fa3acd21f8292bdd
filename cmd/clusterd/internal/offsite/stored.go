package offsite

import (
	"context"
	"errors"
	"io"

	"filippo.io/age"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/store/backup"
)

// Stored is a backup in a repository.
type Stored struct {
	ID      string
	Cluster backup.Cluster
	Images  []Image

	repo reader
	all  catalog
	keys []age.Identity
}

// reader is the part of [restic.Repository] that changes nothing.
type reader interface {
	Files(ctx context.Context) ([]restic.Snapshot, error)
	ReadFile(ctx context.Context, id, name string, read func(io.Reader) error) error
}

// Find reads the registry of the backup whose ID begins with id; empty: of the latest.
func Find(ctx context.Context, repo reader, id string, keys []age.Identity) (*Stored, error) {
	all, err := repo.Files(ctx)
	if err != nil {
		return nil, err
	}
	chosen, err := catalog(all).choose(id)
	if err != nil {
		return nil, err
	}
	s := &Stored{ID: chosen.ID, Images: imagesOf(chosen), repo: repo, all: all, keys: keys}
	return s, repo.ReadFile(ctx, s.ID, registryFile, func(from io.Reader) (err error) {
		s.Cluster, err = backup.Open(from, keys...)
		return err
	})
}

// ReadImage calls read with the parcel of one of s.Images.
func (s *Stored) ReadImage(ctx context.Context, i Image, read func(io.Reader) error) error {
	found := s.all.tagged(parcelTag + i.parcel)
	if len(found) == 0 {
		return errors.New("the repository lacks it")
	}
	return s.repo.ReadFile(ctx, found[0].ID, imageFile, func(from io.Reader) error {
		plain, err := age.Decrypt(from, s.keys...)
		if err != nil {
			return err
		}
		return read(plain)
	})
}
