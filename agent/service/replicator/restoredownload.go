package replicator

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/clusterd/clusterd/agent/volume/restic"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/volumecalls"
	"github.com/clusterd/clusterd/unit/run"
)

// Backups are unpacked inside the writable copy, so that a rename puts them into place: a copy of many
// small files takes half as long as restic itself. Without a writable copy, or beside one with a limit,
// they get a subvolume of their own.

const (
	// downloadName is the directory, in either subvolume, with the volumes' new directories.
	downloadName = ".download"
	// downloadsMax bounds the memory that a machine's runs of restic take after the loss of a site.
	downloadsMax = 4
	// progressEvery is how long a call waits for a download before it says how far that is.
	progressEvery = 2 * time.Second
)

// downloader restores volumes from backups. It unpacks them while the units still run, and then has the
// restorer put them into place.
type downloader struct {
	*datasetEnv
	layout
	dataset  datasetView
	restores *restorer
	backups  *backups
	secrets  *backupSecrets

	swapping slowCall[volumecalls.Downloaded]
	download *download // the last one; nil: there was none. The dataset's lock guards it.
}

func (dl *downloader) downloadSubvolume() string { return filepath.Join(dl.dir, "download") }

// download is backups that are unpacked beside their volumes. A dataset has one at a time.
type download struct {
	volumecalls.Download // Backups is complete once unpacked is closed
	volumes              []string
	bytes, sizeBytes     atomic.Int64
	cancel               context.CancelFunc
	canceled             <-chan struct{}
	unpacked, removed    chan struct{}
	err                  error
	using                sync.Mutex // held while the files are moved into place, or removed

	// The dataset's lock guards these.
	dir  string
	term *registry.Term // in which dir is in the writable copy; nil: it is outside
}

func errInterrupted() error { return api.NoAnswer("the download was interrupted; try again") }

// isIntact is false once the files may be incomplete. The dataset's lock is held.
func (l *download) isIntact(term *registry.Term) bool {
	return !isClosed(l.canceled) && (l.term == nil || l.term.Compare(term) == 0)
}

func (l *download) isFor(in volumecalls.Download) bool {
	operation := operationOf(in.Attempt)
	sameOperation := operation != "" && operation == operationOf(l.Attempt)
	return l.Attempt == in.Attempt || sameOperation && slices.Equal(l.volumes, volumesOf(in))
}

func volumesOf(in volumecalls.Download) (volumes []string) {
	for _, b := range in.Backups {
		volumes = append(volumes, b.Volume)
	}
	return volumes
}

// checkDownload keeps paths and options out of what restic gets.
func checkDownload(in volumecalls.Download) error {
	isWrong := func(b volumecalls.Backup) bool {
		badID := !b.Time.IsZero() && strings.Trim(b.ID, "0123456789abcdef") != ""
		return !run.IsName(b.Volume) || !run.IsName(b.Of) || badID
	}
	if len(in.Backups) == 0 || slices.ContainsFunc(in.Backups, isWrong) {
		return api.BadRequest("a restore needs names of volumes, and restic's IDs of their backups")
	}
	return nil
}

func (dl *downloader) downloadForCaller(ctx context.Context, in volumecalls.Download) (volumecalls.Downloaded, error) {
	if err := checkDownload(in); err != nil {
		return volumecalls.Downloaded{}, err
	}
	l, out := dl.beginDownload(ctx, in), volumecalls.Downloaded{UnderWay: true}
	select {
	case <-ctx.Done():
	case <-time.After(progressEvery):
	case <-l.unpacked:
		if l.err != nil {
			l.cancel()
			return volumecalls.Downloaded{}, l.err
		}
		out = volumecalls.Downloaded{Backups: l.Backups}
	}
	out.Bytes, out.Of = l.bytes.Load(), l.sizeBytes.Load()
	return out, nil
}

// beginDownload returns the download for a request, which displaces any other.
func (dl *downloader) beginDownload(ctx context.Context, in volumecalls.Download) *download {
	dl.mu.Lock()
	defer dl.mu.Unlock()
	former := dl.download
	if former != nil && former.isFor(in) && former.isIntact(dl.dataset.appliedOrder().GetTerm()) {
		return former
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	l := &download{Download: in, volumes: volumesOf(in), cancel: cancel, canceled: ctx.Done(), unpacked: make(chan struct{}), removed: make(chan struct{})}
	dl.download, l.Backups = l, slices.Clone(in.Backups)
	dl.replicator.workers.Go(func() { dl.expireDownload(l) })
	dl.replicator.workers.Go(func() {
		defer close(l.removed)
		if former != nil {
			former.cancel()
			<-former.removed
		}
		if err := dl.unpackAll(ctx, l); ctx.Err() != nil {
			l.err = errInterrupted()
		} else if err != nil {
			l.err = api.Conflict("%s", oneLine(err))
		}
		l.Secrets = nil
		close(l.unpacked)
		<-ctx.Done()
		l.using.Lock()
		defer l.using.Unlock()
		if err := dl.removeDownload(); err != nil {
			dl.replicator.log.Warn("rest of a restore not removed", "dataset", dl.name, "error", err)
		}
	})
	return l
}

// expireDownload cancels a download once its operation has no lock here, however that has ended.
func (dl *downloader) expireDownload(l *download) {
	defer l.cancel()
	operation := operationOf(l.Attempt)
	locks := dl.replicator.store.VolumeLocks()
	for operation == "" || locks.LockedBy(operation, operation) || locks.LockedBy(operation, l.volumes[0]) {
		select {
		case <-l.canceled:
			return
		case <-dl.replicator.stopping:
			return
		case <-time.After(roundEvery):
		}
	}
}

func (dl *downloader) removeDownload() (err error) {
	if exists(dl.downloadSubvolume()) {
		err = dl.host.Delete(dl.downloadSubvolume())
	}
	return errors.Join(err, os.RemoveAll(filepath.Join(dl.live(), downloadName)))
}

// removeAbandonedDownload deletes what a crash or a former primary has left. The lock is held.
func (dl *downloader) removeAbandonedDownload() error {
	if dl.download != nil && !isClosed(dl.download.removed) {
		return nil
	}
	return dl.removeDownload()
}

// placeDownload makes a download's directory.
func (dl *downloader) placeDownload(l *download) (dir string, err error) {
	if err := dl.removeDownload(); err != nil {
		return "", err
	}
	dl.mu.Lock()
	defer dl.mu.Unlock()
	if dl.dataset.checkWritable() == nil && dl.dataset.appliedOrder().DataMaxBytes == 0 {
		l.dir = filepath.Join(dl.live(), downloadName)
		l.term = dl.dataset.appliedOrder().Term
	} else {
		l.dir, err = filepath.Join(dl.downloadSubvolume(), downloadName), dl.host.Create(dl.downloadSubvolume())
	}
	if err != nil {
		return "", err
	}
	return l.dir, os.Mkdir(l.dir, 0o700)
}

// beginWithDownload makes a new writable copy of a complete download's subvolume. The lock is held.
func (dl *downloader) beginWithDownload(o order) error {
	l := dl.download
	isComplete := l != nil && isClosed(l.unpacked) && l.err == nil
	if !isComplete || isClosed(l.canceled) || exists(dl.live()) {
		return nil
	}
	if err := dl.host.Clone(dl.downloadSubvolume(), dl.live()); err != nil {
		return err
	}
	l.dir, l.term = filepath.Join(dl.live(), downloadName), o.Term
	return nil
}

func (dl *downloader) unpackAll(ctx context.Context, l *download) error {
	if err := dl.checkEmpty(l.Download); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, backupJobMax, errBackupTooLong)
	defer cancel()
	select {
	case dl.replicator.downloading <- struct{}{}:
		defer func() { <-dl.replicator.downloading }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	repos := make([]*restic.Repository, len(l.Backups))
	for i, b := range l.Backups {
		repo, err := restic.Parse(l.Secrets[b.Volume])
		if err == nil {
			repo.CacheDir, repo.Urgent, repos[i] = dl.backupPath("cache"), true, repo
			l.Backups[i], err = resolveBackup(ctx, repo, b)
		}
		if err != nil {
			return fmt.Errorf("read the backups of volume %s: %w", b.Of, err)
		}
		l.sizeBytes.Add(l.Backups[i].Bytes)
	}
	dir, err := dl.placeDownload(l)
	if err != nil {
		return err
	}
	return dl.unpackInto(ctx, l, repos, dir)
}

// unpackInto also counts the space that the machine's other downloads have yet to fill.
func (dl *downloader) unpackInto(ctx context.Context, l *download, repos []*restic.Repository, dir string) error {
	size, promised := l.sizeBytes.Load(), &dl.replicator.promisedBytes
	if limit := dl.next.Load().GetDataMaxBytes(); limit > 0 && size > 2*limit { // sizes count whole blocks, and no compression
		return fmt.Errorf("the backups take %d MiB, far more than DataMax= allows; raise that first", size>>20)
	}
	advance := func(to int64) { promised.Add(l.bytes.Swap(to) - to) }
	defer advance(size)
	if err := dl.replicator.makeSpace(promised.Add(size)); err != nil {
		return err
	}
	for i, b := range l.Backups {
		before := l.bytes.Load()
		progress := func(bytes int64) { advance(before + min(bytes, b.Bytes)) }
		if err := dl.backups.unpack(ctx, repos[i], b, dir, progress); err != nil {
			return err
		}
		advance(before + b.Bytes)
	}
	return dl.host.SyncFS(dir) // now, while the units run; a full disk may only show here
}
