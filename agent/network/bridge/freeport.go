package bridge

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network"
)

// checkPortFree returns an error that names the program that listens on a port of the
// machine, if there is one. It tries to listen itself, for a moment.
func checkPortFree(f network.Forward) error {
	kind := unix.SOCK_STREAM
	if f.Protocol == "udp" {
		kind = unix.SOCK_DGRAM
	}
	family, address := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Port: int(f.Port), Addr: [4]byte(f.Address.Bytes())})
	if !f.ByIPv4() {
		at, err := netip.ParseAddr(f.IPv6)
		if err != nil {
			return err
		}
		family, address = unix.AF_INET6, &unix.SockaddrInet6{Port: int(f.Port), Addr: at.As16()}
	}
	fd, err := unix.Socket(family, kind|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("try port %d/%s: %w", f.Port, f.Protocol, err)
	}
	defer unix.Close(fd)
	if f.Protocol == "tcp" { // closed connections that linger don't count
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
			return fmt.Errorf("try port %d/%s: %w", f.Port, f.Protocol, err)
		}
	}
	switch err := unix.Bind(fd, address); {
	case errors.Is(err, unix.EADDRINUSE):
		others, spared := socketsOn(f)
		if spared && len(others) == 0 {
			return nil
		}
		name := listener(others)
		if !f.ByIPv4() && strings.HasPrefix(name, "nsrun-network ") {
			return nil // the proxy is about to close it: that container has ended
		}
		return fmt.Errorf("port %d/%s of the machine is used by %s; choose another, or stop that program", f.Port, f.Protocol, name)
	case errors.Is(err, unix.EADDRNOTAVAIL):
		return fmt.Errorf("%s is not an address of this machine; see ip address", f.Host())
	case err != nil:
		return fmt.Errorf("try port %d/%s: %w", f.Port, f.Protocol, err)
	}
	return nil
}

// socketsOn returns the sockets that have a port, as /proc/PID/fd shows them, and whether it has left
// out one that f spares.
func socketsOn(f network.Forward) (inodes map[string]bool, spared bool) {
	inodes = map[string]bool{}
	for _, family := range []string{"", "6"} {
		file, err := os.Open("/proc/thread-self/net/" + f.Protocol + family)
		if err != nil {
			continue
		}
		for lines := bufio.NewScanner(file); lines.Scan(); {
			inode, ok := socketOn(lines.Text(), f.Port, f.Protocol == "tcp")
			if !ok {
				continue
			}
			switch local, is4 := localAddress(lines.Text()); {
			case is4 && f.Spares(local):
				spared = f.ByIPv4()
			case !is4 && spared: // it has IPv6 only, like the proxy's, or the resolver could not listen
			default:
				inodes["socket:["+inode+"]"] = true
			}
		}
		file.Close()
	}
	return inodes, spared
}

// localAddress reads it from a line that socketOn has accepted; false: it is an IPv6 address.
func localAddress(line string) (network.Address, bool) {
	digits, _, _ := strings.Cut(strings.Fields(line)[1], ":")
	n, err := strconv.ParseUint(digits, 16, 32)
	return network.Address(binary.BigEndian.Uint32(binary.NativeEndian.AppendUint32(nil, uint32(n)))), err == nil && len(digits) == 8
}

// listener names the program that has one of these sockets, for a message. What it can't read only makes that vaguer.
func listener(inodes map[string]bool) string {
	links, _ := filepath.Glob("/proc/[0-9]*/fd/*") // only a bad pattern fails
	for _, link := range links {
		if to, err := os.Readlink(link); err == nil && inodes[to] {
			pid := strings.Split(link, "/")[2]
			name, err := os.ReadFile("/proc/" + pid + "/comm")
			if err != nil {
				continue
			}
			return fmt.Sprintf("%s (process %s)", strings.TrimSpace(string(name)), pid)
		}
	}
	return "another program"
}

// socketOn reads a line of /proc/net/tcp or udp: the inode of a socket on a
// local port, of tcp only those that listen.
func socketOn(line string, port uint16, listens bool) (inode string, ok bool) {
	f := strings.Fields(line)
	if len(f) < 10 {
		return "", false
	}
	_, local, _ := strings.Cut(f[1], ":")
	n, err := strconv.ParseUint(local, 16, 16)
	const listen = "0A"
	return f[9], err == nil && uint16(n) == port && (!listens || f[3] == listen)
}
