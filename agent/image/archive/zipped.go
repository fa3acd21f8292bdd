package archive

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/linux/subprocess"
)

// People compress images with bzip2 and xz, and docker load accepts that. Layers are
// never compressed that way.
const (
	bzip2Magic = "BZh"
	xzMagic    = "\xfd7zXZ\x00"
)

func isZipped(magic []byte) bool {
	return bytes.HasPrefix(magic, []byte(bzip2Magic)) || bytes.HasPrefix(magic, []byte(xzMagic))
}

// openZipped returns what in holds, unpacked if it is compressed by one of those two.
// Closing the result does not close in.
func openZipped(ctx context.Context, in io.Reader) (io.ReadCloser, error) {
	buffered := bufio.NewReader(in)
	magic, err := buffered.Peek(len(xzMagic))
	switch {
	case err != nil && err != io.EOF:
		return nil, err
	case bytes.HasPrefix(magic, []byte(bzip2Magic)):
		return io.NopCloser(bzip2.NewReader(buffered)), nil
	case bytes.HasPrefix(magic, []byte(xzMagic)):
		return openXZ(ctx, buffered)
	}
	return io.NopCloser(buffered), nil
}

// openXZ decompresses with the program xz, as docker does.
func openXZ(ctx context.Context, in io.Reader) (io.ReadCloser, error) {
	path, err := exec.LookPath("xz")
	if err != nil {
		return nil, errors.New("it is compressed by xz, which isn't installed here; install xz-utils, or unpack it first")
	}
	plain, into := io.Pipe()
	var said strings.Builder
	xz := exec.CommandContext(ctx, path, "--decompress", "--stdout")
	xz.Stdin, xz.Stderr = in, &said
	xz.WaitDelay = time.Second // in case the input never ends
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		err := subprocess.Stream(ctx, xz, into)
		if err != nil {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(said.String()))
		}
		into.CloseWithError(err)
	}()
	return &running{plain, ended}, nil
}

// running is what a program prints. Closing it waits for the program, because it
// reads input that the caller will close.
type running struct {
	*io.PipeReader
	ended chan struct{}
}

func (r *running) Close() error {
	err := r.PipeReader.Close()
	<-r.ended
	return err
}
