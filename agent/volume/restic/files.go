package restic

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// filesHost keeps snapshots of single files out of the lists of volumes.
const filesHost = "clusterd-cluster"

// File describes a snapshot of one file, as the backups of a cluster have.
type File struct {
	Name    string
	Cluster string // see Writer
	Tags    []string
	Parent  string // the snapshot that it follows, whatever the clock says; may be empty
}

// Files lists those snapshots, the oldest first.
func (r *Repository) Files(ctx context.Context) ([]Snapshot, error) {
	return r.list(ctx, []string{"snapshots", "--json", "--no-lock", "--host=" + filesHost})
}

// StoreFile returns the new snapshot's ID. It uses no pipe, whose end restic would take for the end
// of the file if this process died.
func (r *Repository) StoreFile(ctx context.Context, f File, content []byte) (string, error) {
	fd, err := unix.MemfdCreate(f.Name, unix.MFD_CLOEXEC)
	if err != nil {
		return "", err
	}
	file := os.NewFile(uintptr(fd), f.Name)
	defer file.Close()
	if _, err := file.WriteAt(content, 0); err != nil {
		return "", err
	}
	return r.store(ctx, f, file)
}

// StoreStream stores what write writes. A crash may leave a snapshot with only its beginning.
func (r *Repository) StoreStream(ctx context.Context, f File, write func(io.Writer) error) error {
	from, to, err := os.Pipe()
	if err != nil {
		return err
	}
	defer to.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stored := make(chan error)
	go func() {
		_, err := r.store(ctx, f, from)
		from.Close()
		stored <- err
	}()
	if err := write(to); err != nil {
		cancel(err)
		return cmp.Or(<-stored, err)
	}
	to.Close()
	return <-stored
}

// store can try again with the same input, because restic reads none before it has its lock.
func (r *Repository) store(ctx context.Context, f File, content *os.File) (string, error) {
	parent := "--force"
	if f.Parent != "" {
		parent = "--parent=" + f.Parent
	}
	args := []string{"backup", "--json", "--quiet", "--stdin", "--stdin-filename=" + f.Name, parent, "--host=" + filesHost, "--tag=" + clusterTag + f.Cluster}
	for _, tag := range f.Tags {
		args = append(args, "--tag="+tag)
	}
	var out bytes.Buffer
	err := r.whenUnlocked(ctx, func() error { return r.execute(ctx, invocation{dir: "/", args: args, stdin: content, stdout: &out}) })
	id := snapshotID(out.Bytes())
	if err == nil && id == "" {
		err = errors.New("restic named no snapshot")
	}
	return id, err
}

// ReadFile calls read with the content of a snapshot's file.
func (r *Repository) ReadFile(ctx context.Context, id, name string, read func(io.Reader) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	from, to := io.Pipe()
	dumped := make(chan error)
	go func() {
		err := r.execute(ctx, invocation{dir: "/", args: []string{"dump", "--quiet", "--no-lock", id, "/" + name}, stdout: to, endsAtVanished: true})
		to.CloseWithError(err)
		dumped <- err
	}()
	err := read(from)
	if err == nil {
		_, err = io.Copy(io.Discard, from)
	}
	cancel(err)
	from.Close()
	return cmp.Or(<-dumped, err)
}

// IsSame reports whether two secrets name one location, with the same password and keys.
func (r *Repository) IsSame(other *Repository) bool {
	for _, name := range variables() {
		matters := name == repositoryVariable || name == passwordVariable || strings.HasPrefix(name, "AWS_")
		if matters && r.values[name] != other.values[name] {
			return false
		}
	}
	return true
}
