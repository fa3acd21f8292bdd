package website

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/net/websocket"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

const (
	ShopURL        = "https://shop.example.org/"
	IngressAddress = "10.77.0.200"
)

// Storefront is a cluster of three machines, with one site of each kind.
type Storefront struct {
	*cluster.Cluster
	Dir string
}

// Write puts a file into the application's directory.
func (s Storefront) Write(name, text string) {
	s.Helper()
	if err := os.WriteFile(filepath.Join(s.Dir, name), []byte(text), 0o644); err != nil {
		s.Fatal(err)
	}
}

// WebSocket connects to a site, and returns a function that expects a text to come back.
func (v Visitor) WebSocket(host string) (echo func(string)) {
	v.Helper()
	conn, err := v.Dial(v.Context(), "tcp", host+":443")
	if err != nil {
		v.Fatal(err)
	}
	v.Cleanup(func() { conn.Close() })
	config, _ := websocket.NewConfig("wss://"+host+"/ws", "https://"+host) // both are URLs
	ws, err := websocket.NewClient(config, tls.Client(conn, &tls.Config{ServerName: host, RootCAs: v.roots}))
	if err != nil {
		v.Fatal(err)
	}
	return func(text string) {
		v.Helper()
		var got string
		if err := websocket.Message.Send(ws, text); err != nil {
			v.Errorf("WebSocket %s: %v", text, err)
		} else if err := websocket.Message.Receive(ws, &got); got != text {
			v.Errorf("WebSocket %s: got %q, %v", text, got, err)
		}
	}
}

// MoveAddressTo moves the floating address to a machine, unless it is there.
func (s Storefront) MoveAddressTo(machine string) {
	s.Helper()
	if s.MachineOf("ingress-address")["ingress-address.service"] != machine {
		s.Ctl("move", "ingress-address", machine)
	}
}

// TwoPorts is a cluster whose ingress machine is m1. Its sites run on m2, each with a public port
// and a guarded one.
type TwoPorts struct{ Visitor }

// NewTwoPorts takes a turn, and boots two servers with the ingress on m1.
func NewTwoPorts(t *testing.T, name string) TwoPorts {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: name, Machines: 2}))
	c.Install("site")
	c.Ctl("ingress", "enable", "--machines", "m1")
	return TwoPorts{Visit(c, "10.77.0.11", false)}
}
