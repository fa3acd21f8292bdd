package overlayd

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/linux/subprocess"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/overlayd/tunnel"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

const (
	tunnelProgram = "clusterd-tunnel"
	tunnelSocket  = "/run/wireguard/" + network.Tunnel + ".sock"
)

// tunnelService declares clusterd-tunnel.service. It is not in the catalog, so neither an upgrade
// nor the package's removal cuts containers off. It has no Restart=: a new process is of no use
// until the daemon configures it, so the daemon starts it.
func tunnelService() service.Service {
	return service.Service{Name: tunnelProgram, Unit: "[Unit]\nDescription=WireGuard in user space, for overlay networks\n" + outlast + `
[Service]
ExecStart=@PROGRAM@ ` + fmt.Sprint(network.Tunnel, " ", overlay.Port) + `
TimeoutStopSec=2
OOMScoreAdjust=-900
` + service.CarrierWeight + `
RuntimeDirectory=wireguard
RuntimeDirectoryPreserve=yes
CapabilityBoundingSet=CAP_NET_ADMIN CAP_SETUID CAP_SETGID
NoNewPrivileges=yes
DevicePolicy=closed
DeviceAllow=/dev/net/tun rw
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6 AF_NETLINK
RestrictNamespaces=yes
RestrictRealtime=yes
RestrictSUIDSGID=yes
LockPersonality=yes
MemoryDenyWriteExecute=yes
SystemCallArchitectures=native
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
ProtectSystem=strict
ProtectHome=yes
ProtectControlGroups=yes
ProtectHostname=yes
ProtectKernelLogs=yes
ProtectKernelModules=yes
ProtectKernelTunables=yes
`}
}

// userspace runs clusterd-tunnel.service. It holds a connection to it, to learn at once when it ends.
type userspace struct {
	ended func()
	conn  net.Conn
	gone  chan struct{} // closed when conn has ended
}

func (u *userspace) Start() error {
	if u.connected() {
		return nil
	}
	path, err := subprocess.Find(tunnelProgram)
	if err != nil {
		return fmt.Errorf("the kernel has no WireGuard, and %s is missing; install it beside clusterd", tunnelProgram)
	}
	// A start does nothing if systemd has not yet seen the previous process end.
	for _, wait := range []time.Duration{200 * time.Millisecond, 2 * time.Second} {
		if err := tunnelService().Ensure(service.Options{Program: path, Running: u.connected}); err != nil {
			return err
		}
		if awaitTunnel(wait, u.connected, tunnelState) {
			return nil
		}
	}
	if err := tunnel.CheckPort(); err != nil {
		return err
	}
	return fmt.Errorf("%s.service doesn't start; see journalctl -u %[1]s", tunnelProgram)
}

// startMax bounds one start on a busy machine.
const startMax = 15 * time.Second

// awaitTunnel waits for a connection, and waits again while systemd has a job or a process for the tunnel.
func awaitTunnel(wait time.Duration, connected func() bool, state func() string) bool {
	for began := time.Now(); time.Since(began) < startMax; wait = time.Second {
		for end := time.Now().Add(wait); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
			if connected() {
				return true
			}
		}
		if !strings.ContainsAny(state(), "123456789") {
			break
		}
	}
	return connected()
}

// tunnelState returns the numbers of the service's job and process. Each is empty or 0 if there is none.
func tunnelState() string {
	out, _ := exec.Command("systemctl", "show", "--value", "--property=Job,MainPID", tunnelProgram+".service").Output() // an error ends the wait
	return string(out)
}

// connected connects if need be.
func (u *userspace) connected() bool {
	if u.conn != nil {
		select {
		case <-u.gone:
			u.close()
		default:
			return true
		}
	}
	conn, err := net.Dial("unix", tunnelSocket)
	if err != nil {
		return false
	}
	gone := make(chan struct{})
	u.conn, u.gone = conn, gone
	go func() {
		io.Copy(io.Discard, conn) // only its end counts, whatever the cause
		close(gone)
		u.ended()
	}()
	return true
}

func (u *userspace) close() {
	if u.conn != nil {
		u.conn.Close()
		<-u.gone
		u.conn = nil
	}
}

func (u *userspace) Stop() error {
	name := tunnelService().ServiceName()
	file := filepath.Join(service.UnitDir, name)
	if _, err := os.Stat(file); err != nil {
		return nil // it has not run since the boot
	}
	if err := service.Systemctl("stop", name); err != nil {
		return err
	}
	service.Systemctl("reset-failed", name) // which fails unless the service has
	os.Remove(tunnelSocket)                 // the next process replaces one that stays
	return nil
}
