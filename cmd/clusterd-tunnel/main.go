package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"
	"golang.zx2c4.com/wireguard/device"

	"github.com/clusterd/clusterd/cmd/release"
)

const help = `Usage: clusterd-tunnel LINK PORT | version

clusterd-tunnel runs WireGuard on the TUN device LINK and the UDP port PORT.
clusterd-overlay.service starts it if the kernel has no WireGuard.
`

const (
	socketDir = "/run/wireguard"
	nobody    = 65534
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	switch {
	case len(args) == 1 && args[0] == "version":
		fmt.Fprintln(stdout, "clusterd-tunnel", release.Version())
		return 0
	case len(args) == 1 && (args[0] == "-h" || args[0] == "--help"):
		fmt.Fprint(stdout, help)
		return 0
	case len(args) != 2:
		fmt.Fprint(stderr, help)
		return 2
	}
	port, err := strconv.ParseUint(args[1], 10, 16)
	if err != nil {
		fmt.Fprintf(stderr, "clusterd-tunnel: %q is not a port; write a number up to 65535\n", args[1])
		return 2
	}
	fmt.Fprintf(stderr, "clusterd-tunnel: %v\n", serve(args[0], uint16(port), stderr))
	return 1
}

// serve runs until the device is deleted. A signal just ends the process: it has nothing to clean up.
func serve(name string, port uint16, stderr io.Writer) error {
	unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0) // a packet touches one page of its 64 KiB buffer
	link, err := openLink(name)
	if err != nil {
		return fmt.Errorf("open the TUN device %s: %w", name, err)
	}
	tunnel := device.NewDevice(link, conn.NewDefaultBind(), &device.Logger{Verbosef: device.DiscardLogf, Errorf: limitedLog(stderr)})
	if err = tunnel.IpcSet(fmt.Sprintf("listen_port=%d\n", port)); err == nil {
		err = tunnel.Up() // as root, which gets larger socket buffers
	}
	if err != nil {
		return fmt.Errorf("open UDP port %d: %w; see who has it: ss -ulpn sport = %[1]d", port, err)
	}
	socket, err := listen(filepath.Join(socketDir, name+".sock"))
	if err != nil {
		return fmt.Errorf("listen for the configuration: %w", err)
	}
	if err := errors.Join(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody)); err != nil {
		return fmt.Errorf("give up root: %w", err)
	}
	ended := make(chan error, 1)
	go func() {
		for {
			c, err := socket.Accept()
			if err != nil {
				ended <- err
				return
			}
			go tunnel.IpcHandle(c)
		}
	}()
	go releaseMemory()
	select {
	case err := <-ended:
		return err
	case <-tunnel.Wait():
		return fmt.Errorf("read from %s: the device is gone", name)
	}
}

// listen replaces the socket. No other process uses it, since this one has the device.
func listen(path string) (net.Listener, error) {
	if err := os.MkdirAll(socketDir, 0o755); err != nil {
		return nil, err
	}
	os.Remove(path) // what can't be removed makes Listen fail
	unix.Umask(0o077)
	return net.Listen("unix", path)
}
