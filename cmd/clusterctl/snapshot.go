package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/snapshot"
)

func newSnapshot(p *program) *cobra.Command {
	return &cobra.Command{
		Use:   "snapshot FILE",
		Short: "Save the state of the cluster, to look at it later with --snapshot",
		Long: `Save the present state of the cluster to a file: machines, units with their files, and
where they are.

With --snapshot FILE, commands that only look answer from it, on any machine and without a
cluster. The file has no tokens and no secrets, but everything that is in unit files.
It can't bring a cluster back: for that there is clusterctl backup.`,
		Example: `  clusterctl snapshot friday.snapshot
  clusterctl simulate --lose m2 --snapshot friday.snapshot
  clusterctl explain web --snapshot friday.snapshot`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usageError("snapshot: %d files given; use it as: %s", len(args), cmd.UseLine())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := p.save(cmd.Context(), args[0])
			if err != nil {
				return fmt.Errorf("snapshot %s: %w", args[0], err)
			}
			out := p.stdout
			if special(args[0]) {
				out = p.stderr // the file may be standard output
			}
			_, err = fmt.Fprintf(out, "Cluster %s saved in %s, with %d records\n", c.ID, args[0], len(c.Records))
			return err
		},
	}
}

// save writes the cluster to a file.
func (p *program) save(ctx context.Context, name string) (c snapshot.Cluster, err error) {
	client, err := p.client()
	if err != nil {
		return c, err
	}
	defer client.Close()
	return c, p.writeFile(ctx, name, func(file *os.File) error {
		if err := client.Snapshot(ctx, file); err != nil {
			return err
		}
		if _, err := file.Seek(0, 0); err != nil {
			return err
		}
		c, err = snapshot.Read(file)
		return err
	})
}

// writeFile writes a file; an existing file is replaced only by a complete one. A pipe
// or a device is written to once all the data is there.
func (p *program) writeFile(ctx context.Context, name string, fill func(*os.File) error) (err error) {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return usageError("it is a directory; name a file in it")
	}
	beside, through := filepath.Dir(name), special(name)
	if through {
		beside = os.TempDir()
	}
	file, err := os.CreateTemp(beside, filepath.Base(name)+".*") // 0600: unit files may have secrets
	if err != nil {
		return cause(err)
	}
	defer func() {
		file.Close()
		if err != nil {
			os.Remove(file.Name())
		}
	}()
	if through {
		os.Remove(file.Name()) // it is open, and has secrets
	}
	if err := fill(file); err != nil {
		return err
	}
	if through {
		return cause(p.copyInto(ctx, name, file))
	}
	return cause(errors.Join(file.Sync(), os.Rename(file.Name(), name)))
}

// special says whether a file is a pipe or a device.
func special(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// copyInto writes to a pipe or a device, which may take for ever.
func (p *program) copyInto(ctx context.Context, name string, from *os.File) error {
	if _, err := from.Seek(0, 0); err != nil {
		return err
	}
	written := make(chan error, 1)
	go func() {
		if isStdout(name) { // standard output can't be opened by name when it is a socket
			_, err := io.Copy(p.stdout, from)
			written <- err
			return
		}
		to, err := os.OpenFile(name, os.O_WRONLY, 0)
		if err == nil {
			_, err = io.Copy(to, from)
			err = errors.Join(err, to.Close())
		}
		written <- err
	}()
	select {
	case err := <-written:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func isStdout(name string) bool {
	named, err := os.Stat(name)
	own, ownErr := os.Stdout.Stat()
	return err == nil && ownErr == nil && os.SameFile(named, own)
}

// cause is what is wrong with a file, without the name of a temporary one.
func cause(err error) error {
	var path *fs.PathError
	var link *os.LinkError
	switch {
	case errors.As(err, &path):
		return path.Err
	case errors.As(err, &link):
		return link.Err
	}
	return err
}

// savedCluster is the cluster that --snapshot names, once it was asked for.
type savedCluster struct {
	client *api.Client
	close  func()
}

// openSaved returns a client for a saved cluster.
func (p *program) openSaved(name string) (*api.Client, error) {
	if p.saved.client != nil {
		return p.saved.client, nil
	}
	c, err := readSaved(name)
	if err != nil {
		return nil, failure(api.ExitUsage, "--snapshot %s: %v", name, err)
	}
	p.note("cluster %s as it was at %s", c.ID, c.Taken.Local().Format("2006-01-02 15:04:05")) // a large one takes a while
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p.saved.close = cancel
	client, closed, err := advice.Open(ctx, c)
	if closed != nil {
		p.saved.close = func() { cancel(); closed() }
	}
	if err != nil {
		return nil, err
	}
	p.saved.client = client
	return client, nil
}

func readSaved(name string) (snapshot.Cluster, error) {
	file, err := os.Open(name)
	if err != nil {
		return snapshot.Cluster{}, cause(err)
	}
	defer file.Close()
	c, err := snapshot.Read(file)
	return c, cause(err)
}

// closeSaved ends what openSaved began.
func (p *program) closeSaved() {
	if p.saved.close != nil {
		p.saved.close()
	}
}
