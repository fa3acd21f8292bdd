package restic

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/clusterd/clusterd/registry/calls/backupcalls"
	"github.com/clusterd/clusterd/registry/volume/setbackup"
)

const (
	historyTag = "history="
	clusterTag = "cluster="
	instantTag = "instant="
	sizeTag    = "size="
	lengthTag  = "length="
	termTag    = "term="
)

// Labels become the tags of a snapshot; see the methods of [Snapshot].
type Labels struct {
	History, Cluster string
	Instant          time.Time
	Term             Term
	Together         []string // the volumes of a [setbackup.Mark]; nil: there is none
	Omits            bool     // the snapshot lacks files of its volume
}

// Term is the term of a dataset in which its primary has made a snapshot.
type Term struct {
	Dataset      string
	Epoch, Count uint64
}

const termFormat = "%d.%d/%s"

// Writer names a cluster in its snapshots. A copy of a cluster that was restored from the backup of
// its registry differs only in the epoch.
func Writer(clusterID string, epoch uint64) string {
	return fmt.Sprint(clusterID, ".", epoch)
}

func (l Labels) tags(u usage) []string {
	tags := []string{
		historyTag + l.History, clusterTag + l.Cluster,
		instantTag + l.Instant.UTC().Format(time.RFC3339Nano),
		fmt.Sprint(sizeTag, u.sizeBytes), fmt.Sprint(lengthTag, u.lengthBytes),
		fmt.Sprintf(termTag+termFormat, l.Term.Epoch, l.Term.Count, l.Term.Dataset),
	}
	if len(l.Together) > 0 {
		tags = append(tags, setbackup.Tag(l.Together))
	}
	if l.Omits {
		tags = append(tags, backupcalls.OmitsTag)
	}
	return tags
}

func (s Snapshot) tag(prefix string) string {
	for _, tag := range s.Tags {
		if value, is := strings.CutPrefix(tag, prefix); is {
			return value
		}
	}
	return ""
}

// Volume is the name of the snapshot's volume.
func (s Snapshot) Volume() string {
	for _, tag := range s.Tags {
		if !strings.Contains(tag, "=") {
			return tag
		}
	}
	return ""
}

// History tells apart volumes that have had the same name; empty: the snapshot doesn't say.
func (s Snapshot) History() string { return s.tag(historyTag) }

// Cluster is the snapshot's [Writer]; empty: the snapshot has no such tag.
func (s Snapshot) Cluster() string { return s.tag(clusterTag) }

func (s Snapshot) term() (t Term) {
	// It stays zero for a snapshot without this tag.
	_, _ = fmt.Sscanf(s.tag(termTag), termFormat, &t.Epoch, &t.Count, &t.Dataset)
	return t
}

// Instant is the time of the data. It is the same for volumes that were backed up together. For a
// snapshot without this tag, it is the time of the backup.
func (s Snapshot) Instant() time.Time {
	if at, err := time.Parse(time.RFC3339Nano, s.tag(instantTag)); err == nil {
		return at
	}
	return s.Time
}

// Size is how much of a disk the files took. It is 0 only if there were none.
func (s Snapshot) Size() (bytes int64, known bool) { return s.number(sizeTag) }

// Length is the size with the holes of sparse files.
func (s Snapshot) Length() (bytes int64, known bool) { return s.number(lengthTag) }

func (s Snapshot) number(prefix string) (int64, bool) {
	n, err := strconv.ParseInt(s.tag(prefix), 10, 64)
	return n, err == nil && n >= 0
}

// IsEmpty says that the snapshot is known to have nothing but directories.
func (s Snapshot) IsEmpty() bool {
	size, known := s.Size()
	return known && size == 0
}

// SpaceFor returns how many bytes this machine's restic writes when it restores a snapshot.
func (r *Repository) SpaceFor(ctx context.Context, s Snapshot) (int64, error) {
	size, hasSize := s.Size()
	length, hasLength := s.Length()
	switch {
	case !hasSize || !hasLength:
		return r.Size(ctx, s.ID)
	case size == length || r.KeepsHoles(ctx):
		return size, nil
	}
	return length, nil
}

// KeepsHoles says that sparse files stay sparse in a restore, as with restic 0.15 or later.
func (r *Repository) KeepsHoles(ctx context.Context) bool {
	help, _ := r.run(ctx, "/", "restore", "--help") // the next call reports a restic that doesn't run
	return strings.Contains(string(help), "--sparse")
}

type usage struct{ sizeBytes, lengthBytes int64 }

// measure counts a file with several names once. Files that can't be read are left to restic to report.
func measure(ctx context.Context, dir string) (u usage, err error) {
	const blockBytes = 512
	counted := map[uint64]bool{}
	err = filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
		var stat syscall.Stat_t
		isFile := err == nil && !e.IsDir() && syscall.Lstat(name, &stat) == nil
		if isFile && !counted[stat.Ino] {
			size := max(stat.Blocks, 1) * blockBytes
			u.sizeBytes += size
			u.lengthBytes += max(size, stat.Size)
		}
		if stat.Nlink > 1 {
			counted[stat.Ino] = true
		}
		return context.Cause(ctx)
	})
	return u, err
}

// HasFiles says whether anything but directories is below dir.
func HasFiles(dir string) (has bool, err error) {
	err = filepath.WalkDir(dir, func(_ string, e fs.DirEntry, err error) error {
		if has = err == nil && !e.IsDir(); has {
			return fs.SkipAll
		}
		return err
	})
	return has, err
}
