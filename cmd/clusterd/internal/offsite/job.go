package offsite

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/parcel"
	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/backup"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// A deletion waits for other backups for lockWait, and tries again after each lockPause.
const lockWait, lockPause = 40 * time.Minute, 20 * time.Second

// Job is one backup to make.
type Job struct {
	Cluster  string
	Epoch    uint64
	Secret   []byte // describes the repository
	Keys     []string
	Keep     unit.BackupKeep
	Registry []byte // encrypted for Keys
	Images   []KeptImage

	NewRepository bool // one that the cluster doesn't know is accepted

	// Progress learns what the job begins to send. It may be nil.
	Progress func(what string) `json:"-"`
}

// KeptImage is an image with the reachable machines that keep it.
type KeptImage struct {
	Image
	Keepers []api.ImageSource
}

// Outcome is the result of a [Job].
type Outcome struct {
	Snapshot string // empty: no complete backup was made
	Failure  string
	Local    bool // the repository is on this machine's own disk
}

// Fetch returns a parcel with all layers of an image.
type Fetch func(context.Context, api.ImageSource, Image) (io.ReadCloser, error)

// files is the part of [restic.Repository] that holds backups of clusters.
type files interface {
	Files(ctx context.Context) ([]restic.Snapshot, error)
	StoreFile(ctx context.Context, f restic.File, content []byte) (id string, err error)
	StoreStream(ctx context.Context, f restic.File, write func(io.Writer) error) error
	Forget(ctx context.Context, ids []string) error
}

// Run returns the ID of the backup if that is complete. An image that can't be stored is an
// error, but the registry is stored all the same, and no older backup is deleted.
func (j Job) Run(ctx context.Context, repo files, fetch Fetch) (string, error) {
	all, err := repo.Files(ctx)
	if err != nil {
		return "", err
	}
	own, tags := catalog(all).of(j.Cluster, j.Epoch), []string{registryTag, tagOfKeys(j.Keys)}
	var missing []error
	for n, i := range j.Images {
		if i.parcel = own.parcelOf(i.Image, j.Keys); i.parcel == "" {
			name, _, _ := strings.Cut(i.Name, "@")
			j.announce(fmt.Sprintf("image %d of %d, %s", n+1, len(j.Images), name))
			if i.parcel, err = j.storeImage(ctx, repo, fetch, i); err != nil {
				missing = append(missing, fmt.Errorf("%s: %w", i.Name, err))
			}
		}
		tags = append(tags, i.tag())
	}
	file := j.file(registryFile, tags...)
	if earlier := own.tagged(registryTag); len(earlier) > 0 {
		file.Parent = earlier[len(earlier)-1].ID
	}
	j.announce("the cluster store")
	id, err := repo.StoreFile(ctx, file, j.Registry)
	if err != nil {
		return "", err
	}
	if len(missing) > 0 {
		return "", fmt.Errorf("the cluster store is saved, but %d of %d images are not, such as %w", len(missing), len(j.Images), missing[0])
	}
	if err := j.expire(ctx, repo, id); err != nil {
		return id, fmt.Errorf("the backup is complete, but old ones were not deleted: %w", err)
	}
	return id, nil
}

func (j Job) announce(what string) {
	if j.Progress != nil {
		j.Progress(what)
	}
}

func (j Job) file(name string, tags ...string) restic.File {
	return restic.File{Name: name, Cluster: restic.Writer(j.Cluster, j.Epoch), Tags: tags}
}

func (j Job) expire(ctx context.Context, repo files, latest string) error {
	if j.Keep == (unit.BackupKeep{}) {
		return nil
	}
	all, err := repo.Files(ctx)
	ids := catalog(all).expired(j.Cluster, j.Epoch, latest, j.Keep, time.Now())
	if len(ids) == 0 {
		return err
	}
	// Volumes are often backed up at the same time.
	for end := time.Now().Add(lockWait); ; backoff.Sleep(ctx, lockPause) {
		if err := repo.Forget(ctx, ids); !errors.Is(err, restic.ErrLocked) || time.Now().After(end) {
			return err
		}
	}
}

// storeImage tries each keeper, and returns the parcel's name.
func (j Job) storeImage(ctx context.Context, repo files, fetch Fetch, i KeptImage) (string, error) {
	err := errors.New("no machine within reach has it; see clusterctl image list")
	for _, keeper := range i.Keepers {
		name := rand.Text()
		err = repo.StoreStream(ctx, j.file(imageFile, parcelTag+name), func(w io.Writer) error {
			from, err := fetch(ctx, keeper, i.Image)
			if err != nil {
				return err
			}
			defer from.Close()
			return j.encrypt(w, func(plain io.Writer) error { return i.Verify(io.TeeReader(from, plain)) })
		})
		if err == nil {
			return name, nil
		}
		err = fmt.Errorf("copy from %s: %w", keeper.Hostname, err)
	}
	return "", err
}

func (j Job) encrypt(w io.Writer, write func(io.Writer) error) error {
	recipients, err := backup.ParseRecipients(j.Keys...)
	if err != nil {
		return err
	}
	sealed, err := age.Encrypt(w, recipients...)
	if err != nil {
		return err
	}
	if err := write(sealed); err != nil {
		return err
	}
	return sealed.Close()
}

func (i Image) platform() image.Platform {
	if here := image.Here(); here.Architecture == i.Architecture {
		return here
	}
	return image.Platform{OS: "linux", Architecture: i.Architecture}
}

// Verify checks that a parcel has the whole image.
func (i Image) Verify(from io.Reader) error {
	ref, err := image.ParseReference(i.Name)
	if err != nil {
		return err
	}
	return parcel.Verify(from, ref.Digest, i.platform())
}
