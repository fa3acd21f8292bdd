package ingress

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/agent/ingress/login"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

// Local is this machine's part in the ingress, for its API. It connects to nothing yet.
func Local() ingress.Local {
	proxy, _ := api.Dial("unix://"+ControlSocket, nil) // the endpoint is well-formed
	return ingress.Local{
		Proxy:     proxy,
		Listening: func(port uint16) bool { return len(Listeners(0, port)) > 0 },
		Ports:     func() registry.IngressPorts { return service.IngressLocalPorts() },

		LoginPorts: func() []uint16 { return login.Ports(os.DirFS("/")) },
	}
}

// Listeners returns the addresses at which a TCP port listens in the network namespace of a
// process; pid 0 is this one. It reads the kernel's tables, since a connection would disturb the
// program, and clusterd may not bind a port below 1024 to find out.
func Listeners(pid int, port uint16) []netip.Addr { return AllListeners(pid)[port] }

// AllListeners is Listeners for all ports. Each call of either takes the kernel milliseconds.
func AllListeners(pid int) map[uint16][]netip.Addr {
	at := map[uint16][]netip.Addr{}
	for _, name := range []string{"tcp", "tcp6"} {
		if table, err := os.Open(fmt.Sprintf("/proc/%d/net/%s", cmp.Or(pid, os.Getpid()), name)); err == nil { // a kernel may lack IPv6
			addListeners(at, table)
			table.Close()
		}
	}
	return at
}

// addListeners stops at the first connection: the kernel lists the listening sockets first, and a
// busy machine has very many others.
func addListeners(at map[uint16][]netip.Addr, table io.Reader) {
	const listenState = "0A"
	lines := bufio.NewScanner(table)
	for lines.Scan(); lines.Scan(); { // after the heading
		f := strings.Fields(lines.Text())
		if len(f) < 4 || f[3] != listenState {
			break
		}
		text, portText, _ := strings.Cut(f[1], ":")
		port, err := strconv.ParseUint(portText, 16, 16)
		words, _ := hex.DecodeString(text) // what is no address is left out below
		for i := 0; i+4 <= len(words); i += 4 {
			binary.NativeEndian.PutUint32(words[i:], binary.BigEndian.Uint32(words[i:]))
		}
		if address, ok := netip.AddrFromSlice(words); ok && err == nil {
			at[uint16(port)] = append(at[uint16(port)], address.Unmap())
		}
	}
}
