// Package closer calls the service that closes the ports behind access rules; see package agent/service/closed.
package closer

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"github.com/clusterd/clusterd/agent/network"
)

// Socket is where the service is called.
const Socket = network.ClosedDir + ".sock"

// InForce is the answer on the socket, in place of an error's text.
const InForce = "ok"

// askMax bounds [Ask], for which systemd may have to start the service.
const askMax = 30 * time.Second

// Ask returns when the rules are up to date.
func Ask() error {
	conn, err := net.Dial("unix", Socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(askMax)) // a closed connection ends the read, too
	answer, err := io.ReadAll(conn)
	if err == nil && string(answer) != InForce {
		return fmt.Errorf("%s.service: %s", network.ClosedTable, answer)
	}
	return err
}

// Admit comes before a new container's program begins. Its own guarded ports close, and those of an
// earlier container with its address open.
func Admit(r network.Record) error {
	units, _ := os.ReadDir(network.ClosedDir) // it comes with the first closed port
	if len(units) == 0 || r.SharedHardware() == "" {
		return nil
	}
	isGuarded := slices.ContainsFunc(units, func(e os.DirEntry) bool { return e.Name() == r.Unit })
	if err := Ask(); err != nil && isGuarded {
		return fmt.Errorf("close the port behind the access rule of %s to other containers: %w", r.Unit, err)
	}
	return nil
}
