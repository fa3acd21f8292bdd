package cli

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/unit/lib/atomicfile"
)

// WriteFile writes a file; an existing file is replaced only by a complete one. A pipe
// or a device is written to once all the data is there.
func (p *Program) WriteFile(ctx context.Context, name string, fill func(*os.File) error) (err error) {
	if err := p.CheckDataFile(name); err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	if info, err := os.Stat(name); err == nil && info.IsDir() {
		return UsageError("it is a directory; name a file in it")
	}
	beside, through := filepath.Dir(name), IsSpecialFile(name)
	if through {
		beside = os.TempDir()
	}
	file, err := os.CreateTemp(beside, filepath.Base(name)+".*") // 0600: unit files may have secrets
	if err != nil {
		return FileError(err)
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
		return FileError(p.copyInto(ctx, name, file))
	}
	if err := file.Sync(); err != nil {
		return FileError(err)
	}
	return FileError(atomicfile.Rename(file.Name(), name))
}

// IsSpecialFile says whether a file is a pipe or a device.
func IsSpecialFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && !info.Mode().IsRegular() && !info.IsDir()
}

// copyInto writes to a pipe or a device, which may take for ever.
func (p *Program) copyInto(ctx context.Context, name string, from *os.File) error {
	if _, err := from.Seek(0, 0); err != nil {
		return err
	}
	written := make(chan error, 1)
	go func() {
		if isStdout(name) { // standard output can't be opened by name when it is a socket
			_, err := io.Copy(p.Stdout, from)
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

// FileError is what is wrong with a file, without the name of a temporary one.
func FileError(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	if link, ok := errors.AsType[*os.LinkError](err); ok {
		return link.Err
	}
	return err
}
