package replicator

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// leftOutEvery is how often the primary looks for nested subvolumes, and at most for long paths.
const leftOutEvery = 10 * time.Second

// leftOut is the data that copies and backups lack. The dataset's lock guards it.
type leftOut struct {
	nested   []string
	nestedAt time.Time

	long       []string // while there are any, the snapshots of rounds omit them
	searchNext time.Time
	short      registry.SnapshotID // the last snapshot that omits them
	shortOf    uint64              // the writable copy's transaction at that time
}

// isOfBtrfs says that a stream has failed at one of its ends, and not on the network.
func isOfBtrfs(err error) bool {
	return errors.Is(err, errNotApplied) || errors.As(err, &sourceError{})
}

// findLongPaths follows a stream that has failed: to read all directories costs too much for each round.
func (d *dataset) findLongPaths(id registry.SnapshotID) {
	began := time.Now()
	d.mu.Lock()
	due := len(d.leftOut.long) == 0 && !began.Before(d.leftOut.searchNext)
	d.mu.Unlock()
	if !due {
		return
	}
	found, _ := d.host.LongPaths(d.path(id)) // the stream's error is reported
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.leftOut.searchNext = began.Add(max(leftOutEvery, measuringShare*time.Since(began))); len(found) > 0 {
		d.leftOut.long = found
	}
}

// snapshotToSend takes a round's snapshot of the writable copy, which has the state live.
func (k *disk) snapshotToSend(id registry.SnapshotID, live pool.Info) error {
	l := &k.leftOut
	if len(l.long) == 0 {
		return k.host.Snapshot(k.live(), k.path(id))
	}
	omitted, err := k.host.SnapshotShort(k.live(), k.path(id))
	if err == nil {
		l.long, l.short, l.shortOf = omitted, id, live.Changed
	}
	return err
}

// omissions are the paths that a backup lacks. Each begins with its volume.
type omissions struct {
	long, nested []string
	unlisted     error // why nested may be incomplete
}

// in describes the omissions of one volume.
func (o omissions) in(volume string) []string {
	isElsewhere := func(path string) bool { return !strings.HasPrefix(path+"/", volume+"/") }
	long := slices.DeleteFunc(slices.Clone(o.long), isElsewhere)
	nested := slices.DeleteFunc(slices.Clone(o.nested), isElsewhere)
	return append(describeLong(long), describeNested(nested, o.unlisted)...)
}

// flatten puts the content of nested subvolumes into the next snapshot. The writable copy is
// unused, and the lock is held.
func (d *dataset) flatten() error {
	return d.limit.despiteLimit(func() error { return d.host.Flatten(d.live()) })
}

// reportLeftOut also holds back a move that would leave files behind. The lock is held.
func (d *dataset) reportLeftOut(r *registry.DatasetReplica) {
	if !d.serves {
		return
	}
	l := &d.leftOut
	if time.Since(l.nestedAt) >= leftOutEvery {
		l.nested = describeNested(d.host.Nested(d.live()))
		l.nestedAt = time.Now()
	}
	if len(d.sender.standbys) == 0 { // no round would notice that they are gone
		l.long = nil
	}
	long := l.long
	if len(long) == 0 && d.order.Backup != nil {
		long = d.backups.longPaths
	}
	r.LeftOut = append(describeLong(long), l.nested...)
	if len(l.long) > 0 && d.order.Successor != "" && d.order.Phase == registry.DatasetPhase_DATASET_SERVING {
		r.CaughtUp, r.Problem = "", "it can't move: it has "+r.LeftOut[0]+"; shorten or delete that"
	}
}

func describeLong(paths []string) []string {
	return describePaths(fmt.Sprint("a path of over ", pool.PathBytesMax, " bytes that begins with %.100q"), paths)
}

func describeNested(paths []string, unlisted error) []string {
	texts := describePaths("the subvolume %.200q", paths)
	if unlisted != nil {
		texts = append(texts, "any subvolumes in it, which can't be listed: "+oneLine(unlisted))
	}
	return texts
}

func describePaths(format string, paths []string) (texts []string) {
	for i, path := range paths {
		if i == phrase.NamesMax {
			return append(texts, "and more")
		}
		texts = append(texts, fmt.Sprintf(format, path))
	}
	return texts
}
