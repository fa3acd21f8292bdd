package ingress

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

const (
	rented4, rented6 = "203.0.113.7", "2001:db8:7::1"
	assignProgram    = "/usr/local/bin/assign-address"
)

// hosting is a routed lab with a provider, whose API routes an address to a machine.
type hosting struct {
	*cluster.Cluster
	mu    sync.Mutex
	token string
	calls map[string]int // that it has accepted, by machine
}

// newHosting gives each machine the provider's tool, IPv6, and a web server that tells its name.
func newHosting(t *testing.T, name string, machines int) *hosting {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: name, Machines: machines, Machine: lab.Kind{Routed: true}})
	h := &hosting{Cluster: c, token: "first-token", calls: map[string]int{}}
	listener, err := c.Lab.Listen()
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: h}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	script := fmt.Sprintf("#!/bin/sh\nset -x\n[ ! -e /run/hang ] || sleep 999\ncurl -sSf -d \"$(cat $SECRET_FILE)\" \"http://%s/?address=$ADDRESS&to=$MACHINE\"\n", listener.Addr())
	c.Beside("ip address replace fd77::1/64 dev lab0 nodad")
	for _, m := range c.Running() {
		c.Beside(fmt.Sprintf(`nsenter --net=%s sh -ec 'echo 1 >/proc/sys/net/ipv6/conf/all/forwarding
			ip address add fd77::1%s/64 dev outer nodad; ip address add fd78::1/64 dev inner nodad
			ip route add %s via %s; ip route add %s via fd78::2'`, c.Lab.Router(m), m[1:], rented4, lab.PrivateAddress, rented6))
		c.Pipe(m, []byte(script), "set -e; install -D /dev/null "+assignProgram+"; cat >"+assignProgram+`
			ip address add fd78::2/64 dev eth0 nodad; ip -6 route add default via fd78::1
			systemd-run --quiet /bin/busybox httpd -f -p 8053 -h /etc`)
	}
	c.Ctl("secret", "set", "provider", c.File("token", h.token))
	return h
}

func (h *hosting) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, _ := io.ReadAll(r.Body)
	h.mu.Lock()
	defer h.mu.Unlock()
	if string(token) != h.token {
		http.Error(w, "wrong token", http.StatusUnauthorized)
		return
	}
	query := r.URL.Query()
	h.calls[query.Get("to")]++
	if err := h.route(query.Get("address"), query.Get("to")); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (h *hosting) route(address, machine string) error {
	router := map[string]string{rented4: "10.77.0.1", rented6: "fd77::1"}[address] + strings.TrimPrefix(machine, "m")
	return exec.Command("nsenter", "--net="+h.Lab.Netns(), "ip", "route", "replace", address, "via", router).Run()
}

// enable returns the machine that has got the addresses.
func (h *hosting) enable() string {
	h.Helper()
	r := h.Try("ingress", "enable", "--address", rented4+"/32", "--address", rented6+"/128",
		"--address-link", "eth0", "--address-command", assignProgram, "--address-secret", "provider")
	if r.Code != 0 || !strings.Contains(r.Stderr, "AAAA  "+rented6) {
		h.Fatalf("want the records of the addresses: %v", r)
	}
	return h.visitorsReach(h.Running()...)
}

// visitorsReach waits until both addresses lead to the same one of some machines.
func (h *hosting) visitorsReach(machines ...string) (reached string) {
	h.Helper()
	h.Eventually(fmt.Sprint("the addresses lead to one of ", machines), 90*time.Second, func() (string, bool) {
		reached = website.HostnameAt(h.Cluster, rented4, "8053", time.Second)
		by6 := website.HostnameAt(h.Cluster, rented6, "8053", time.Second)
		return "IPv4: " + reached + ", IPv6: " + by6, reached == by6 && slices.Contains(machines, reached)
	})
	return reached
}

func (h *hosting) besides(machine string) []string {
	return slices.DeleteFunc(h.Running(), func(m string) bool { return m == machine })
}

// stallCommands returns when a repetition of the provider's command is stuck in its start.
func (h *hosting) stallCommands(machine string) {
	h.Helper()
	h.Pipe(machine, []byte("[Service]\nExecStartPre=/bin/sleep 999\n"), `set -e; dir=/run/systemd/system/clusterd-provider-.service.d
		mkdir $dir; cat >$dir/stall.conf; systemctl daemon-reload`)
	h.Eventually("a command is starting", 90*time.Second, func() (string, bool) {
		units, _ := h.On(machine, "systemctl", "list-units", "--no-legend", "clusterd-provider-*")
		return units, strings.Contains(units, "start-pre")
	})
}

// TestAddressOfAProvider moves addresses that are on no network of the machines.
func TestAddressOfAProvider(t *testing.T) {
	h := newHosting(t, "provider", 2)
	first := h.enable()
	second := h.besides(first)[0]
	h.stallCommands(first)
	h.Ctl("move", "ingress-address", second)
	h.visitorsReach(second)
	if website.WithAddress(h.Cluster, rented4, first)+website.WithAddress(h.Cluster, rented6, first) != "" {
		t.Errorf("%s still has an address", first)
	}
	// The script traces its commands, and so prints the token.
	for _, command := range []string{"ingress show", "cat ingress-address", "journal ingress-address", "events", "list-machines --output json"} {
		if out := h.Ctl(strings.Fields(command)...); strings.Contains(out, h.token) {
			t.Errorf("%s shows the token:\n%s", command, out)
		}
	}
	h.Ctl("ingress", "enable", "--address=")
	if got := h.Ctl("ingress", "dns", "--fields", "address", "--no-legend"); !slices.Equal(strings.Fields(got), []string{"10.77.0.11", "10.77.0.12"}) {
		t.Errorf("want records for the announced addresses, got %s", got)
	}
}
