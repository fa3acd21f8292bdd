package api

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
)

// VolumeImport asks that a volume get the content of a tar archive.
type VolumeImport struct {
	Machine        string `json:"machine,omitempty"`        // needed for a new volume, and if several machines have one of that name
	Replace        bool   `json:"replace,omitempty"`        // the volume need not be empty
	Stop           bool   `json:"stop,omitempty"`           // for a plan: the caller will stop and start the units
	DropAttributes bool   `json:"dropAttributes,omitempty"` // as in VolumeMove
}

// The calls that export and import volumes. An archive may exceed BodyMax, so an import receives
// it as the input of a [Session]; see [SendArchive].
var (
	ExportVolumeCall = Call[None, None]{Method: "POST", Path: "/volumes/{volume}/export", Query: "machine", Allow: ForAdmins, Media: "application/x-tar",
		Audit: "volume export started", Summary: "A volume as a tar archive"}
	PlanVolumeImportCall = Call[VolumeImport, VolumePlan]{Method: "POST", Path: "/volumes/{volume}/import/plan", Allow: ForAdmins,
		Summary: "Check an import, and list the units that must stop for it"}
	ImportVolumeCall = Call[VolumeImport, None]{Method: "POST", Path: "/volumes/{volume}/import", Allow: ForAdmins, Upgrade: ExecProtocol,
		Audit: "volume import started", Summary: "Fill a volume from a tar archive, which is sent as the session's input"}
)

// ErrReadArchive is in the error of [SendArchive] if the caller's own reader has failed.
var ErrReadArchive = errors.New("read the archive")

// SendArchive makes a call that takes an archive, and returns once the server has stored all of it.
// If the call fails early, a read of archive may still be in progress.
func SendArchive[In any](ctx context.Context, c *Client, call Call[In, None], in In, archive io.Reader) error {
	res, err := call.Open(ctx, c, in)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	conn, ok := res.Body.(io.ReadWriteCloser)
	if !ok || res.StatusCode != http.StatusSwitchingProtocols {
		return NoAnswer("%s: the server can't receive an archive", call.Path)
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	from, answers := &watchedReader{Reader: archive}, &watchedReader{Reader: conn}
	_, err = NewSession(conn, bufio.NewReader(answers)).Play(from, io.Discard, io.Discard)
	switch unread := from.failure.Load(); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case unread != nil && *unread != io.EOF: // the server only knows that the archive ended early
		return fmt.Errorf("%w: %w", ErrReadArchive, *unread)
	case answers.failure.Load() != nil && ExitCode(err) == ExitNoAnswer:
		return NoAnswer("the connection was lost; either nothing or the whole archive was stored; try again")
	}
	return err
}

// watchedReader remembers the error with which a reader has ended.
type watchedReader struct {
	io.Reader
	failure atomic.Pointer[error]
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil {
		w.failure.Store(&err)
	}
	return n, err
}
