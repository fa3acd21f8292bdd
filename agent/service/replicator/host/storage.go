package host

import (
	"context"
	"io"

	"github.com/clusterd/clusterd/agent/linux/diskspace"
	"github.com/clusterd/clusterd/agent/volume/pool"
	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// Storage has the functions of the same names in the packages pool and atomicfile.
type Storage interface {
	Contents
	Open(dir, disk string) (Pool, error)
	NewProbe(dir string) Probe

	Create(path string) error
	Snapshot(from, to string) error
	Clone(from, to string) error
	Delete(paths ...string) error
	Stat(path string) (pool.Info, error)
	CountReplayedWrites(path string) error
	Send(ctx context.Context, snapshot, parent string, w io.Writer, sources ...string) error
	Receive(ctx context.Context, dir string, r io.Reader) error
	CopyTree(from, to string) error
	Scrub(ctx context.Context, dir string) (intact bool, err error)
	Verify(ctx context.Context, path string) (damaged string, err error)

	SyncFS(path string) error
	SyncDir(path string) error
	WriteSync(tempDir, name string, data []byte) error
}

// Pool has the methods of [pool.Pool].
type Pool interface {
	Space
	Reserve(bytes int64) error
	FlushOnCommit() error
	CheckOn(disk string) error
	CheckWritable() error
}

// Probe has the methods of [pool.Probe].
type Probe interface {
	AwaitThaw()
	Flush()
	Completed() (requests uint64, known bool)
}

// Btrfs is the real [Storage].
type Btrfs struct {
	Disks diskspace.Client // gives the pool room on the machine's disk
}

func (Btrfs) NewProbe(dir string) Probe { return pool.NewProbe(dir) }

func (b Btrfs) Open(dir, disk string) (Pool, error) {
	p, err := pool.OpenTaking(dir, disk, b.Disks)
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (Btrfs) Create(path string) error              { return pool.Create(path) }
func (Btrfs) Snapshot(from, to string) error        { return pool.Snapshot(from, to) }
func (Btrfs) Clone(from, to string) error           { return pool.Clone(from, to) }
func (Btrfs) Delete(paths ...string) error          { return pool.Delete(paths...) }
func (Btrfs) Stat(path string) (pool.Info, error)   { return pool.Stat(path) }
func (Btrfs) CountReplayedWrites(path string) error { return pool.CountReplayedWrites(path) }
func (Btrfs) CopyTree(from, to string) error        { return pool.CopyTree(from, to) }
func (Btrfs) SyncFS(path string) error              { return pool.SyncFS(path) }
func (Btrfs) SyncDir(path string) error             { return atomicfile.SyncDir(path) }

func (Btrfs) Send(ctx context.Context, snapshot, parent string, w io.Writer, sources ...string) error {
	return pool.Send(ctx, snapshot, parent, w, sources...)
}

func (Btrfs) Receive(ctx context.Context, dir string, r io.Reader) error {
	return pool.Receive(ctx, dir, r)
}

func (Btrfs) WriteSync(tempDir, name string, data []byte) error {
	return atomicfile.WriteSync(tempDir, name, data)
}

func (Btrfs) Scrub(ctx context.Context, dir string) (bool, error)     { return pool.Scrub(ctx, dir) }
func (Btrfs) Verify(ctx context.Context, path string) (string, error) { return pool.Verify(ctx, path) }
