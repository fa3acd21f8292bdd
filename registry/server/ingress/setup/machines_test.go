package setup

import (
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/ingress"
)

func TestProxyHere(t *testing.T) {
	for _, c := range []struct {
		name   string
		starts bool // while the ports are being checked
		taken  []uint16
	}{
		{"another program", false, []uint16{80, 443}},
		{"a starting proxy", true, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			socket := filepath.Join(t.TempDir(), "proxy")
			client, err := api.Dial("unix://"+socket, nil)
			if err != nil {
				t.Fatal(err)
			}
			start := sync.OnceFunc(func() { serveStatus(t, socket) })
			listening := func(uint16) bool {
				if c.starts {
					start()
				}
				return true
			}
			ports := func() registry.IngressPorts { return registry.IngressPorts{} }
			local := ingress.Local{Proxy: client, Listening: listening, Ports: ports}
			got, err := handlers{local: local}.proxyHere(t.Context(), ports())
			if err != nil || (got.Status != nil) != c.starts || !slices.Equal(got.Taken, c.taken) {
				t.Errorf("got %+v, %v; want the taken ports %v", got, err, c.taken)
			}
		})
	}
}

func serveStatus(t *testing.T, socket string) {
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"revision":1}`)
	})}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
}
