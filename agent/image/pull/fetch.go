package pull

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/unpack"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

const (
	worthBytes = 64 << 10 // an attempt that brings less is a failed one: see attemptsMax
	shortsMax  = 2        // failed attempts, when the registry says that this was all

	partialBytesMin = 1 << 20 // smaller blobs are fetched again
	quickBlob       = time.Second
)

// fetch reads a blob: first what an earlier pull has left of it, then the rest
// from the registry. When a connection breaks off it continues from there with a
// new one. It verifies nothing: the reader compares digests.
type fetch struct {
	ctx     context.Context
	p       *Puller
	from    *repository
	blob    image.Descriptor
	partial *image.Partial // nil: none is kept

	begun time.Time
	head  []byte // the bytes read before we know whether the blob is slow
	slow  bool   // it is slow, and is copied to partial

	replay  io.Reader     // what partial had
	resumed int64         // how much that is
	body    io.ReadCloser // nil: no connection
	at      int64
	pauses  backoff.Backoff
	failed  int   // attempts, one after another, that brought less than worthBytes
	brought int64 // by this attempt
	err     error
}

func (p *Puller) fetch(ctx context.Context, session *image.Session, from *repository, blob image.Descriptor) (*fetch, error) {
	f := &fetch{ctx: ctx, p: p, from: from, blob: blob}
	if blob.Size < partialBytesMin {
		return f, nil
	}
	var err error
	if f.partial, err = session.Partial(blob.Digest, blob.Size); err != nil || f.partial == nil {
		return f, err
	}
	if f.resumed = f.partial.Size(); f.resumed > 0 {
		f.replay, f.slow = f.partial.Reader(), true
		p.logf("layer %s: resuming after %s of an earlier pull", blob.Digest.Short(), image.FormatSize(f.resumed))
	}
	return f, nil
}

// close keeps what there is of the blob for a later pull unless it is done.
func (f *fetch) close(done bool) error {
	if f.body != nil {
		f.body.Close()
	}
	switch {
	case f.partial == nil:
		return nil
	case done:
		return f.partial.Remove()
	}
	return f.partial.Close()
}

// restart forgets what was read, to begin again with the registry.
func (f *fetch) restart() error {
	if f.body != nil {
		f.body.Close()
	}
	*f = fetch{ctx: f.ctx, p: f.p, from: f.from, blob: f.blob, partial: f.partial}
	if f.partial == nil {
		return nil
	}
	return f.partial.Empty()
}

func (f *fetch) Read(b []byte) (int, error) {
	for f.err == nil {
		n, err := f.readOnce(b)
		if n > 0 || err == nil {
			f.at += int64(n)
			f.p.cfg.Watch(image.Status{Layer: f.blob.Digest, Phase: image.Downloading, Done: f.at, Total: f.blob.Size})
			return n, nil
		}
		if f.err = f.shouldRetry(err); f.err != nil && f.err != io.EOF && isTransient(f.err) && !errors.Is(f.err, unpack.ErrShort) {
			f.err = transferError{f.err}
		}
	}
	return 0, f.err
}

// readOnce reads from what there is to read from just now.
func (f *fetch) readOnce(b []byte) (int, error) {
	if f.replay != nil {
		n, err := f.replay.Read(b)
		if err != io.EOF {
			return n, err
		}
		f.replay = nil
	}
	if f.body == nil {
		if f.at >= f.blob.Size {
			return 0, io.EOF
		}
		if f.begun.IsZero() {
			f.begun = time.Now()
		}
		var err error
		if f.body, err = f.from.blobFrom(f.ctx, f.blob, f.at); err != nil {
			return 0, err
		}
	}
	n, err := f.body.Read(b)
	if n > 0 {
		if f.brought += int64(n); f.brought >= worthBytes {
			f.failed = 0
			f.pauses.Reset()
		}
		if f.partial != nil && f.at+int64(n) <= f.blob.Size {
			f.keep(b[:n])
		}
		return n, nil
	}
	if err == io.EOF && f.at < f.blob.Size {
		err = fmt.Errorf("%w: after %d of %d bytes", unpack.ErrShort, f.at, f.blob.Size)
	} else if err != nil && f.at >= f.blob.Size {
		err = io.EOF
	}
	return n, err
}

// keep saves what arrives for a later pull, unless the blob's beginning comes so fast
// that all of it is here in a moment: then a copy costs more than it may ever save.
func (f *fetch) keep(data []byte) {
	if !f.slow {
		f.head = append(f.head, data...)
		if len(f.head) < partialBytesMin {
			return
		}
		if time.Since(f.begun)*time.Duration(f.blob.Size/int64(len(f.head))) < f.p.quick {
			f.discard()
			return
		}
		f.slow, data, f.head = true, f.head, nil
	}
	if err := f.partial.Append(data); err != nil { // the copy is optional
		f.p.logf("layer %s: %v; it can't be resumed later", f.blob.Digest.Short(), err)
		f.discard()
	}
}

// discard keeps nothing of the blob.
func (f *fetch) discard() {
	_ = f.partial.Remove()
	f.partial, f.head = nil, nil
}

// shouldRetry decides whether to try again after err, and waits a little if so.
func (f *fetch) shouldRetry(err error) error {
	if err == io.EOF || f.ctx.Err() != nil || f.replay != nil || !isTransient(err) {
		return err
	}
	if f.body != nil {
		f.body.Close()
		f.body = nil
	}
	f.brought = 0
	f.failed++
	if errors.Is(err, unpack.ErrShort) && f.failed >= shortsMax {
		return err
	}
	if f.failed >= attemptsMax || retryAfter(err) > retryAfterMax {
		return fmt.Errorf("%w; given up after %d attempts at byte %d of %d", err, f.failed, f.at, f.blob.Size)
	}
	f.p.cfg.Watch(image.Status{Layer: f.blob.Digest, Phase: image.Retrying, Done: f.at, Total: f.blob.Size})
	f.p.logf("layer %s: %v; resuming from %s", f.blob.Digest.Short(), inner(err), image.FormatSize(f.at))
	return backOff(f.ctx, &f.pauses, err)
}

// transferError is a failure to get a blob's bytes, not a fault in those bytes.
type transferError struct{ error }

func (e transferError) Unwrap() error { return e.error }

// isTransient says whether an error may be gone at the next attempt.
func isTransient(err error) bool {
	var answer *transport.Error
	var unverified *tls.CertificateVerificationError
	switch {
	case errors.As(err, &answer):
		return overloaded(answer.StatusCode)
	case errors.As(err, &unverified), errors.Is(err, errPlaintext), errors.Is(err, http.ErrSchemeMismatch), errors.Is(err, errWrongRange), errors.Is(err, errNoBlob):
		return false
	}
	return true
}
