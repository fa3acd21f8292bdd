package tunnelprobe

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// StatusSocket is where clusterd-overlay.service writes a [Status], as JSON, to each caller.
const StatusSocket = "/run/clusterd/overlay.sock"

// Status is what clusterd-overlay.service knows about this machine's tunnel.
type Status struct {
	Problems   []string             `json:"problems,omitempty"`   // errors that it retries, each as "what; fix"
	Handshakes map[string]time.Time `json:"handshakes,omitempty"` // the latest, by the peer's public key
	// Starting are the keys of the peers whose tunnel may still be starting, at either end.
	Starting []string `json:"starting,omitempty"`
}

// ReadStatus asks the service. That it doesn't answer is one of the problems. A caller other
// than root learns nothing.
func ReadStatus(ctx context.Context) (s Status) {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", StatusSocket)
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		conn.SetDeadline(time.Now().Add(3 * time.Second))
		err = json.NewDecoder(conn).Decode(&s)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ECONNREFUSED):
		s.Problems = []string{"clusterd-overlay.service is not running; systemctl start clusterd-overlay.path clusterd-overlay.service, and see journalctl -u clusterd-overlay"}
	case err != nil && !errors.Is(err, fs.ErrPermission) && ctx.Err() == nil:
		s.Problems = []string{"clusterd-overlay.service or its tunnel doesn't answer; systemctl try-restart clusterd-tunnel clusterd-overlay"}
	}
	return s
}
