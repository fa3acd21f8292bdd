package ingress

import (
	"fmt"
	"os"
	"strings"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

// Local is this machine's part in the ingress, for its API. It connects to nothing yet.
func Local() ingress.Local {
	proxy, _ := api.Dial("unix://"+ControlSocket, nil) // the endpoint is well-formed
	return ingress.Local{Proxy: proxy, Listening: listening}
}

// listening reads the kernel's tables, since clusterd may not bind a port below 1024 to find out.
func listening(port uint16) bool {
	const listenState = "0A"
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} {
		sockets, _ := os.ReadFile(table) // a kernel may lack IPv6
		for line := range strings.Lines(string(sockets)) {
			if f := strings.Fields(line); len(f) > 3 && f[3] == listenState && strings.HasSuffix(f[1], fmt.Sprintf(":%04X", port)) {
				return true
			}
		}
	}
	return false
}
