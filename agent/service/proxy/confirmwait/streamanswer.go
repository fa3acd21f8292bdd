package confirmwait

import (
	"io"
	"net/http"
	"time"

	"github.com/clusterd/clusterd/agent/ingress/duplex"
)

// HoldStream is [Hold] for an answer whose every part waits, as the messages of a WebSocket or of gRPC do.
// An answer that ends within patience needs only one confirmation.
func HoldStream(res *http.Response, timeout time.Duration, wait func() error, budget Budget) (*http.Response, error) {
	// A read sets the trailers of res, in the stream's goroutine. So the caller gets a copy.
	held := new(*res)
	held.Trailer = res.Trailer.Clone()
	s := NewStream(bodySource{duplex.NewReader(res.Body), res.Body}, wait, budget)
	body := &streamBody{Stream: s, original: res, held: held}
	held.Body = body
	if program, isConnection := res.Body.(io.Writer); isConnection && res.StatusCode == http.StatusSwitchingProtocols {
		held.Body = upgraded{body, program}
	} else {
		s.await(func(b batch) bool { return b.end != nil }, time.After(timeout))
	}
	if err := s.confirm(); err != nil {
		s.Close()
		return nil, err
	}
	return held, nil
}

type bodySource struct {
	*duplex.Reader
	io.Closer
}

// streamBody passes an answer's trailers on with its confirmed end.
type streamBody struct {
	*Stream
	original, held *http.Response
	rest           []byte // of the last piece
}

func (b *streamBody) Read(p []byte) (n int, err error) {
	if len(b.rest) == 0 {
		b.rest, err = b.Next()
	}
	if err == io.EOF {
		b.held.Trailer = b.original.Trailer
	}
	n = copy(p, b.rest)
	b.rest = b.rest[n:]
	return n, err
}

// upgraded is a connection after a change of protocol. The caller's bytes pass at once.
type upgraded struct {
	io.ReadCloser
	io.Writer
}

// CloseWrite passes on the caller's half-close.
func (u upgraded) CloseWrite() error {
	if program, can := u.Writer.(interface{ CloseWrite() error }); can {
		return program.CloseWrite()
	}
	return http.ErrNotSupported
}
