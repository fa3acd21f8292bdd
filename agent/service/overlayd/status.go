package overlayd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/agent/service/overlayd/tunnel"
)

// problems has the present errors of each part of the service, and logs each of them once.
type problems struct {
	log    *slog.Logger
	mu     sync.Mutex
	byPart map[string][]string
}

// note replaces a part's errors, and says whether there are none.
func (p *problems) note(part string, err error) (ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var lines []string
	if err != nil {
		lines = slices.Sorted(strings.SplitSeq(err.Error(), "\n"))
	}
	for _, line := range lines {
		if _, logged := slices.BinarySearch(p.byPart[part], line); !logged {
			p.log.Warn("overlay networks have a problem", "part", part, "error", line)
		}
	}
	if err == nil && p.byPart[part] != nil {
		p.log.Info("problem is over", "part", part)
	}
	p.byPart[part] = lines
	return err == nil
}

func (p *problems) list() (all []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, part := range slices.Backward(slices.Sorted(maps.Keys(p.byPart))) { // the tunnel's come first
		for _, line := range p.byPart[part] {
			if !strings.Contains(line, "; ") {
				line += "; see journalctl -u clusterd-overlay"
			}
			all = append(all, line)
		}
	}
	return all
}

// serve writes the status to each caller until ctx ends.
func (p *problems) serve(ctx context.Context, starting func() []string) error {
	os.Remove(tunnelprobe.StatusSocket)                         // what can't be removed makes Listen fail
	socket, err := net.Listen("unix", tunnelprobe.StatusSocket) // the umask leaves it to root
	if err != nil {
		return fmt.Errorf("serve the status: %w", err)
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	defer socket.Close()
	for {
		conn, err := socket.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		} else if err != nil {
			return fmt.Errorf("serve the status: %w", err)
		}
		handshakes, _ := tunnel.Handshakes() // the tunnel's stage reports that it is down
		// The caller reports an answer that doesn't arrive.
		conn.SetDeadline(time.Now().Add(time.Second))
		json.NewEncoder(conn).Encode(tunnelprobe.Status{Problems: p.list(), Handshakes: handshakes, Starting: starting()})
		conn.Close()
	}
}
