package unpack

import (
	"io"

	"github.com/klauspost/compress/zstd"
)

const (
	aheadBuffers = 2
	aheadBytes   = 256 << 10 // each; hand-offs cost more than what doesn't fit a core's cache
)

// ahead decompresses in a goroutine of its own, a few buffers ahead of the one that
// reads, as soon as there is a processor for that. Decompressing is the larger half of
// the work on a layer; hashing and writing what comes out is the other. An image's
// largest layer, which is usually the last one left, thus has two cores to itself.
// While other layers keep the cores busy, this would only be slower: what one core
// has written into its cache, the other has to fetch.
type ahead struct {
	in    *source
	plain io.ReadCloser
	busy  func() bool // nil: never

	running bool
	stop    chan struct{}
	empty   chan []byte
	full    chan chunk // has space for all buffers; closed at the end

	now  chunk
	left []byte // of the current chunk
}

// chunk is some unpacked bytes and what came after them.
type chunk struct {
	buf  []byte
	n    int
	size int64 // of the blob, as far as that was known by then
	err  error
}

// readAhead begins to decompress in; busy says whether all processors are busy. The
// caller closes what it gets, and leaves in alone until then.
func readAhead(in *source, busy func() bool, options ...zstd.DOption) (*ahead, error) {
	plain, err := decompress(in, options...)
	if err != nil {
		return nil, err
	}
	return &ahead{in: in, plain: plain, busy: busy}, nil
}

func (a *ahead) start() {
	a.running, a.stop = true, make(chan struct{})
	a.empty, a.full = make(chan []byte, aheadBuffers), make(chan chunk, aheadBuffers)
	for range aheadBuffers {
		a.empty <- make([]byte, aheadBytes)
	}
	go a.run()
}

func (a *ahead) run() {
	defer close(a.full)
	for {
		select {
		case <-a.stop:
			return
		case buf := <-a.empty:
			c := chunk{buf: buf}
			for c.n < len(buf) && c.err == nil {
				var n int
				n, c.err = a.plain.Read(buf[c.n:])
				c.n += n
			}
			c.size = a.in.size()
			a.full <- c
			if c.err != nil {
				return
			}
		}
	}
}

// Read returns what is next, and the error only after all that came before it.
func (a *ahead) Read(p []byte) (int, error) {
	if !a.running {
		if a.busy != nil && a.busy() {
			n, err := a.plain.Read(p)
			a.now.size = a.in.size()
			return n, err
		}
		a.start()
	}
	for len(a.left) == 0 {
		if a.now.err != nil {
			return 0, a.now.err
		}
		if a.now.buf != nil {
			a.empty <- a.now.buf
		}
		a.now = <-a.full
		a.left = a.now.buf[:a.now.n]
	}
	n := copy(p, a.left)
	a.left = a.left[n:]
	return n, nil
}

// size says how large the blob is, as far as is known after what was read so far.
func (a *ahead) size() int64 { return a.now.size }

// Close ends the goroutine, waiting for its current read.
func (a *ahead) Close() error {
	if a.running {
		close(a.stop)
		for range a.full { // until it is gone
		}
	}
	return a.plain.Close()
}
