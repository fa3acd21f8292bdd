package archive

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/bzip2"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"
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
	program, err := exec.LookPath("xz")
	if err != nil {
		return nil, errors.New("it is compressed by xz, which isn't installed here; install xz-utils, or unpack it first")
	}
	plain, into := io.Pipe()
	var said strings.Builder
	xz := exec.CommandContext(ctx, program, "--decompress", "--stdout")
	xz.Stdin, xz.Stderr = in, &said
	xz.WaitDelay = time.Second // in case the input never ends
	// WaitDelay would also cut off the output of a slow reader, so that is copied before Wait.
	out, err := xz.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := xz.Start(); err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, copyErr := io.Copy(into, out)
		out.Close() // ends xz if the reader has left
		err := cmp.Or(xz.Wait(), copyErr)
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
