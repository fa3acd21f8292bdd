package hostsim

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/volume/space"
)

// commitEvery is how often the kernel writes everything out by itself.
const commitEvery = 30 * time.Second

// Disk is a machine's data directory. The pool in it is a file system of its own.
type Disk struct {
	root, pool string
	// Counting says that the kernel has not counted the data for its quotas yet.
	Counting atomic.Bool
	// Demand is the free room that the replicator has last asked for.
	Demand atomic.Pointer[space.Demand]
	// ImageBytes is the space that the machine merely keeps, and that the pool can take.
	ImageBytes atomic.Int64

	mu          sync.Mutex
	durable     *node
	subvolumes  map[uint64]*mounted // by inode, since programs rename them; tmpfs uses no number twice
	made        int                 // subvolumes
	transaction uint64
	committedAt time.Time
	broken      bool
	unmounted   bool
	sizeBytes   int64
	limits      map[string]int64 // by the ID of a subvolume
	damaged     map[*node]bool
	buffer      [8192]byte

	flushesOnCommit bool   // the pool has that mount option
	renamed         string // see Replace
}

// mounted is a subvolume in the directory.
type mounted struct {
	flushed  *node
	changed  uint64
	topBytes int64 // the size of its top directory, by which new and removed entries show at once
}

// Image is the content of a disk at one moment.
type Image struct {
	tree        *node
	transaction uint64
}

// SizeBytes is the size of a pool that has not been resized.
const SizeBytes = 1 << 40

func newDisk(root, pool string) *Disk {
	must(os.MkdirAll(root, 0o700))
	return &Disk{
		root: root, pool: pool, durable: emptyDir(), subvolumes: map[uint64]*mounted{}, transaction: 1,
		committedAt: time.Now(), sizeBytes: SizeBytes, damaged: map[*node]bool{}, limits: map[string]int64{},
	}
}

func below(dir, path string) string { return strings.TrimPrefix(strings.TrimPrefix(path, dir), "/") }

func (d *Disk) inPool(path string) bool { return path == d.pool || strings.HasPrefix(path, d.pool+"/") }

// read returns the tree at a path, which is old if nothing differs. Unless flush is set, the
// subvolumes in it are as they were last flushed.
func (d *Disk) read(path string, e entry, old *node, flush bool) *node {
	next := node{kind: e.kind}
	switch e.kind {
	case unix.DT_DIR:
		s := d.subvolumes[e.inode]
		if s == nil {
			next.entries = d.readEntries(path, old, flush)
			break
		}
		if flush {
			d.flush(path, s)
		}
		return s.flushed
	case unix.DT_LNK:
		next.data, _ = os.Readlink(path) // a program may have just removed it
	case unix.DT_REG:
		next.data = string(readFile(path, d.buffer[:]))
	}
	sameKind := old != nil && old.kind == next.kind && old.id == ""
	if sameKind && old.data == next.data && maps.Equal(old.entries, next.entries) {
		return old
	}
	return new(next)
}

func (d *Disk) readEntries(dir string, old *node, flush bool) map[string]*node {
	entries := map[string]*node{}
	for _, e := range list(dir, d.buffer[:]) {
		if path := dir + "/" + e.name; path == d.pool && old.at(e.name) != nil {
			entries[e.name] = old.at(e.name)
		} else {
			entries[e.name] = d.read(path, e, old.at(e.name), flush)
		}
	}
	return entries
}

func (d *Disk) flush(path string, s *mounted) {
	if s.flushed.readOnly {
		return
	}
	entries := d.readEntries(path, s.flushed, false)
	if !maps.Equal(entries, s.flushed.entries) {
		_, s.topBytes, _ = lookUp(path) // it was just read
		s.changed = d.transaction
	} else if s.changed == s.flushed.changed {
		return
	}
	s.flushed = &node{kind: unix.DT_DIR, entries: entries, subvolume: subvolume{id: s.flushed.id, created: s.flushed.created, changed: s.changed}}
}

// reread returns a tree of the whole disk in which a path is as in the directory.
func (d *Disk) reread(tree *node, path string, flush bool) *node {
	e, _, err := lookUp(path)
	if err != nil || d.broken && d.inPool(path) {
		return tree
	}
	relative := below(d.root, path)
	return tree.with(relative, d.read(path, e, tree.at(relative), flush))
}

// commit ends the pool's transaction.
func (d *Disk) commit(flush bool) {
	d.durable = d.reread(d.durable, d.pool, flush)
	if d.transaction++; flush {
		d.committedAt = time.Now()
	}
}

// syncPath is fsync. It also covers the directories above that are new, and what is in them.
func (d *Disk) syncPath(path string) {
	for path != d.root && !d.durable.at(below(d.root, filepath.Dir(path))).isDir() {
		if path = filepath.Dir(path); d.inPool(path) { // it may be a subvolume with a new name
			d.commit(true)
			return
		}
	}
	for top := path; d.inPool(top); top = filepath.Dir(top) {
		relative := below(d.root, top)
		was := d.durable.at(relative)
		if was == nil || was.id == "" {
			continue
		}
		s, err := d.find(top)
		if err != nil || top == path || s.flushed != was {
			d.commit(true)
			return
		}
		if now := d.reread(d.durable, path, false).at(relative); now.at(below(top, path)) != was.at(below(top, path)) {
			s.changed, s.flushed = d.transaction, now.as(subvolume{id: was.id, created: was.created, changed: was.changed, logged: true})
			d.durable = d.durable.with(relative, s.flushed)
		}
		return
	}
	d.durable = d.reread(d.durable, path, false)
}

func (d *Disk) find(path string) (*mounted, error) {
	e, topBytes, err := lookUp(path)
	if err != nil {
		return nil, err
	}
	s := d.subvolumes[e.inode]
	if s == nil {
		return nil, fmt.Errorf("btrfs: not a subvolume: %s", path)
	}
	if topBytes != s.topBytes && !s.flushed.readOnly {
		s.changed, s.topBytes = d.transaction, topBytes
	}
	return s, nil
}

// place writes a tree into the directory.
func (d *Disk) place(path string, n *node) error {
	switch n.kind {
	case unix.DT_LNK:
		return os.Symlink(n.data, path)
	case unix.DT_DIR:
		if err := os.Mkdir(path, 0o755); err != nil || path == d.pool && d.unmounted {
			return err
		}
		return d.placeEntries(path, n)
	}
	return writeFile(path, n.data)
}

func (d *Disk) placeEntries(dir string, n *node) error {
	for name, inner := range n.entries {
		if err := d.place(dir+"/"+name, inner); err != nil {
			return err
		}
	}
	if n.id == "" {
		return nil
	}
	e, topBytes, err := lookUp(dir)
	d.subvolumes[e.inode] = &mounted{flushed: n, changed: n.changed, topBytes: topBytes}
	return err
}

// reset makes the directory equal to a tree.
func (d *Disk) reset(tree *node) {
	clear(d.subvolumes)
	d.flushesOnCommit = false
	d.renamed = ""
	must(os.RemoveAll(d.root))
	must(d.place(d.root, tree))
	d.transaction++
}

// current is the tree with all writes, whether they are durable or not.
func (d *Disk) current() *node { return d.reread(d.reread(d.durable, d.root, true), d.pool, true) }

// Sync makes all writes durable, in the pool and outside it.
func (d *Disk) Sync() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.durable = d.current()
	d.transaction++
}

// Write replaces a file's content as a program does, with or without fsync. The path has no links.
func (d *Disk) Write(path, text string, sync bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.checkSpace(path); err != nil {
		return err
	}
	err := writeFile(path, text)
	if err == nil && sync {
		d.syncPath(path)
	}
	return err
}

// Image returns what a power cut would leave now; see [Machine.SetBack].
func (d *Disk) Image() Image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return Image{d.durable, d.transaction}
}

// Break makes the pool read-only, as btrfs does after an error of its disk. After a power cut it
// can't be mounted, until [Machine.Repair].
func (d *Disk) Break() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.broken = true
}

// Resize sets the pool's size; with 0 it is full. Only data that is durable takes space.
func (d *Disk) Resize(sizeBytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sizeBytes = sizeBytes
}

func (d *Disk) freeBytes() int64 {
	if d.sizeBytes == SizeBytes { // a replicator asks every second
		return SizeBytes
	}
	return max(d.sizeBytes-usedBytes(d.durable.at(below(d.root, d.pool))), 0)
}

func usedBytes(tree *node) (total int64) {
	counted := map[*node]bool{}
	tree.walk("", func(_ string, n *node) {
		if !counted[n] {
			counted[n] = true
			total += bytesOf(n.data)
		}
	})
	return total
}

func (d *Disk) checkWritable(path string) error {
	if d.broken && d.inPool(path) {
		return &fs.PathError{Op: "write", Path: path, Err: unix.EROFS}
	}
	return nil
}

func (d *Disk) checkSpace(path string) error {
	if d.inPool(path) && d.freeBytes() == 0 {
		return &fs.PathError{Op: "write", Path: path, Err: unix.ENOSPC}
	}
	if err := d.checkLimit(path); err != nil {
		return err
	}
	return d.checkWritable(path)
}

// Damage makes the checksum of a file wrong, in all snapshots that share it. It can't be sent any more.
func (d *Disk) Damage(path string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.commit(true)
	n := d.durable.at(below(d.root, path))
	if n == nil {
		panic("no file to damage at " + path)
	}
	d.damaged[n] = true
}

// firstDamaged returns a path relative to dir; empty: no file below it is damaged.
func (d *Disk) firstDamaged(dir string) (found string) {
	if len(d.damaged) == 0 {
		return ""
	}
	d.commit(true)
	d.durable.at(below(d.root, dir)).walk(dir, func(path string, n *node) {
		if d.damaged[n] && found == "" {
			found = below(dir, path)
		}
	})
	return found
}
