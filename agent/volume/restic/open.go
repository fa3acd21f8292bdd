package restic

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/volume/repository"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

// Opening is who wants to write to a repository. All but Ask is as in [repository.Sighting].
type Opening struct {
	Ask               func(context.Context, repository.Sighting) (repository.Answer, error)
	Machine, Program  string
	Replace, Expected bool
}

// Open makes sure that the repository is the one that the cluster knows, and creates it if the
// cluster knows none. Otherwise the error is [repository.ErrUnknown]. Calls that may overlap need
// different values of Machine or Program.
func (r *Repository) Open(ctx context.Context, o Opening) error {
	s := repository.Sighting{Machine: o.Machine, Program: o.Program, Replace: o.Replace, Expected: o.Expected, Location: r.locationSum()}
	for refused := false; ; {
		var err error
		if s.ID, err = r.identify(ctx); err != nil {
			return err
		}
		s.Local = r.IsLocal()
		answer, err := o.Ask(ctx, s)
		if err == nil && answer.Verdict == repository.Create {
			answer, err = r.create(ctx, o, s)
		}
		switch {
		case err != nil || answer.Verdict == repository.Use:
			return err
		case answer.Verdict == repository.Wait:
			backoff.Sleep(ctx, 2*time.Second) // if ctx ends, so does the next call of restic
		case s.ID == "" && !refused:
			refused = true // another machine may have created it since this one looked
		default:
			return refusal(s, answer)
		}
	}
}

func (r *Repository) locationSum() string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(path.Clean(r.values[repositoryVariable]))))
}

// SnapshotsIfAny lists the backups of all volumes, and creates nothing. An absent repository has none,
// unless the cluster knows it: then the error is [repository.ErrUnknown].
func (r *Repository) SnapshotsIfAny(ctx context.Context, o Opening) ([]Snapshot, error) {
	all, err := r.Snapshots(ctx, "")
	if !IsAbsent(err) {
		return all, err
	}
	s := repository.Sighting{Machine: o.Machine, Location: r.locationSum(), DryRun: true}
	answer, err := o.Ask(ctx, s)
	if err != nil || answer.Verdict != repository.Refuse {
		return nil, err
	}
	all, err = r.Snapshots(ctx, "") // another machine may have just created it
	if IsAbsent(err) {
		return nil, refusal(s, answer)
	}
	return all, err
}

func refusal(s repository.Sighting, answer repository.Answer) error {
	switch {
	case answer.Elsewhere:
		return fmt.Errorf("%w: it is a directory on another machine's own disk; use sftp:, s3: or a network file system", repository.ErrUnknown)
	case s.ID != "":
		return fmt.Errorf("%w: its location has another one, with the ID %.10s; check the mount or the server", repository.ErrUnknown, s.ID)
	}
	return fmt.Errorf("%w: its location has none; check the mount or the server", repository.ErrUnknown)
}

// create makes the repository within the time for which others wait, and reports the result.
func (r *Repository) create(ctx context.Context, o Opening, s repository.Sighting) (repository.Answer, error) {
	limited, cancel := context.WithTimeoutCause(ctx, repository.CreateMax, fmt.Errorf("restic init did not finish in %v", repository.CreateMax))
	defer cancel()
	failed := r.Init(limited)
	id, err := r.identify(ctx) // also after a failure: an earlier creator may have finished
	s.ID, s.GivesUp = id, id == ""
	answer, unreported := o.Ask(context.WithoutCancel(ctx), s)
	if s.GivesUp {
		return answer, cmp.Or(failed, err, ErrNoRepository)
	}
	return answer, unreported
}

// identify returns the repository's ID; empty: the location answers, and has none.
func (r *Repository) identify(ctx context.Context) (string, error) {
	id, err := r.readID(ctx)
	if key := damagedKey(err); key != "" {
		if err := r.removeStrayKey(ctx, key); err != nil {
			return "", err
		}
		return r.identify(ctx) // with one key less
	}
	if IsAbsent(err) {
		return "", nil
	}
	return id, err
}

func (r *Repository) readID(ctx context.Context) (string, error) {
	out, err := r.run(ctx, "/", "cat", "config", "--no-lock")
	if err != nil {
		return "", err
	}
	var config struct{ ID string }
	if err := json.Unmarshal(out, &config); err != nil || config.ID == "" {
		return "", errors.New("restic cat config named no repository")
	}
	return config.ID, nil
}

// IsAbsent says that the location has answered, and has no repository.
func IsAbsent(err error) bool {
	var f *failure
	return errors.As(err, &f) && f.absent
}

// saysMissing knows how a directory, SFTP and S3 report a file that is not there.
func saysMissing(message string) bool {
	if strings.Contains(message, "does not exist in our records") { // S3 says that of an access key
		return false
	}
	return strings.Contains(message, "no such file") || strings.Contains(message, "does not exist")
}

// IsLocal says that the repository is a directory on one of this machine's own disks.
func (r *Repository) IsLocal() bool {
	dir := r.values[repositoryVariable]
	if !path.IsAbs(dir) {
		return false
	}
	var fs unix.Statfs_t
	for unix.Statfs(dir, &fs) != nil && dir != "/" {
		dir = path.Dir(dir)
	}
	const gfs2, lustre, gpfs = 0x01161970, 0x0bd00bd0, 0x47504653
	shared := []uint32{unix.NFS_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CEPH_SUPER_MAGIC,
		unix.FUSE_SUPER_MAGIC, unix.V9FS_MAGIC, unix.OCFS2_SUPER_MAGIC, unix.AFS_SUPER_MAGIC, gfs2, lustre, gpfs}
	return !slices.Contains(shared, uint32(fs.Type))
}
