package functional

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/net/websocket"

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const (
	shopURL        = "https://shop.example.org/"
	ingressAddress = "10.77.0.200"
)

// storefront is a cluster of three machines, with one site of each kind.
type storefront struct {
	*cluster
	dir string
}

func shopSite(name string) string {
	return site(name, "Network=shop.network\n"+routed("shop.example.org")+"Prefer=hostname=m3\n")
}

func TestIngress(t *testing.T) {
	needs.Program(t, "chromium-headless-shell", "chromium-headless-shell")
	needs.Program(t, "certutil", "libnss3-tools")
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "ingress", Machines: 3}))
	c.install("site")
	c.must("m1", "ufw", "allow", "8080/tcp") // the wiki is no container
	dir := c.dir(map[string]string{
		"shop.network":   overlayNetwork,
		"shop.container": shopSite("shop"),
		"api.container":  site("api", "PublishPort=8081:8080\n[X-Cluster]\nRoute=shop.example.org/api\nMachineID=m2\n"),
		"wiki.service":   "[Service]\nExecStart=/var/lib/site wiki\n" + routed("wiki.example.org") + "MachineID=m1\n",
	})
	for _, step := range []struct {
		name string
		do   func(storefront)
	}{
		{"a port is taken", storefront.refusesTakenPort},
		{"each kind of unit is served", storefront.servesEachKind},
		{"a browser", storefront.servesBrowser},
		{"other routes change", storefront.changesOtherRoutes},
		{"a drain and a reboot", storefront.losesNoRequestInMaintenance},
		{"a power cut", storefront.outlivesPowerCut},
		{"disabled", storefront.disabledLeavesNoTrace},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(storefront{newCluster(t, c.lab), dir}) }) {
			return // each step begins where the one before ended
		}
	}
}

func (s storefront) write(name, text string) {
	s.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
		s.Fatal(err)
	}
}

func (s storefront) hasNoProxy(machine string) {
	s.Helper()
	s.eventually(machine+" has no trace of the ingress", soon, func() (string, bool) {
		seen, _ := s.on(machine, "sh", "-c", "ss -Hltn '( sport = :80 or sport = :443 )'; pidof clusterd-ingress; find /var/lib/private/clusterd-ingress -type f 2>/dev/null; ip -o address | grep "+ingressAddress)
		return seen, seen == ""
	})
}

func (s storefront) refusesTakenPort() {
	s.hasNoProxy("m2")
	s.must("m2", "systemd-run", "--quiet", "--unit=squatter", "/var/lib/site", "squatter", "443")
	s.eventually("the port is taken", soon, func() (string, bool) {
		seen := s.must("m2", "ss", "-Hltn", "sport = :443")
		return seen, seen != ""
	})
	s.refused(1, []string{"port 443 of m2", "--machines"}, "ingress", "enable")
	s.must("m2", "systemctl", "stop", "squatter")
	s.refused(2, []string{"--address: 10.77.0.12"}, "ingress", "enable", "--address", "10.77.0.12/24")
	s.hasNoProxy("m1")
}

func (s storefront) servesEachKind() {
	if said := s.ctl("ingress", "enable", "--address", ingressAddress+"/24"); !strings.Contains(said, "hold all certificates") {
		s.Errorf("enable doesn't say what the machines get:\n%s", said)
	}
	if shown := s.ctl("ingress", "show"); strings.Count(shown, "serving") != 3 || !strings.Contains(shown, "Held by: m") {
		s.Errorf("enable has not waited for the proxies and the address:\n%s", shown)
	}
	s.ctl("apply", "--yes", s.dir)
	s.refused(5, []string{"/thief.container:10: the host shop.example.org"}, "apply", "--yes", "--set", "other", s.file("thief.container", site("thief", "PublishPort=8080\n[X-Cluster]\nRoute=shop.example.org\n")))
	for _, address := range []string{ingressAddress, "10.77.0.11", "10.77.0.12", "10.77.0.13"} {
		v := s.visit(address, true)
		v.gets(shopURL+"apiary", "shop")
		v.gets(shopURL+"api/orders", "api")
		v.gets("https://wiki.example.org/", "wiki")
	}
	s.must("m3", "sh", "-c", "clusterctl ingress ca --domains= >/run/root.crt")
	got := s.must("m3", "curl", "-sSL", "--cacert", "/run/root.crt", "--connect-to", "::10.77.0.11", "-H", "X-Forwarded-For: 192.0.2.66", "-w", "%{url_effective} %{http_version}", "http://shop.example.org/a?b")
	if want := "shop 10.77.0.13\nhttps://shop.example.org/a?b 2"; got != want {
		s.Errorf("curl, by way of port 80, got %q, want %q", got, want)
	}
	s.says("m1", "clusterd-ingress", "/api/orders")
	s.refused(6, []string{"ingress"}, "start", s.file("caddy.container", site("caddy", "PublishPort=80:8080\n")))
	s.ctl("destroy", "caddy")
}

// servesBrowser runs Chromium in the lab's network, with only the cluster's authority added.
func (s storefront) servesBrowser() {
	home := s.cluster.dir(map[string]string{"root.crt": s.ctl("ingress", "ca", "--domains=")})
	ctx, cancel := context.WithCancel(s.Context())
	browser := exec.CommandContext(ctx, "nsenter", "--net="+s.lab.Netns(), "sh", "-ec", `mkdir -p .pki/nssdb
certutil -d sql:.pki/nssdb -N --empty-password
certutil -d sql:.pki/nssdb -A -t C,, -n cluster -i root.crt
exec chromium-headless-shell --no-sandbox --disable-gpu --disable-background-networking --no-proxy-server --remote-debugging-port=0 --user-data-dir=profile \
	--host-resolver-rules='MAP shop.example.org `+ingressAddress+`, MAP * ~NOTFOUND' `+shopURL+"page")
	var said strings.Builder
	browser.Dir, browser.Env, browser.Stderr = home, append(os.Environ(), "HOME="+home, "TMPDIR="+home), &said
	browser.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	browser.Cancel = func() error { return syscall.Kill(-browser.Process.Pid, syscall.SIGKILL) }
	if err := browser.Start(); err != nil {
		s.Fatal(err)
	}
	defer func() {
		cancel()
		if err := browser.Wait(); s.Failed() {
			s.Logf("the browser ended with %v:\n%s", err, &said)
		}
	}()
	s.eventually("the page reports HTTP/2, an event and an echo", 4*soon, func() (string, bool) {
		log := s.journal("m3", "shop")
		return log, strings.Contains(log, "the browser saw true,h2,event0,hello")
	})
}

// changesOtherRoutes holds a long request, a WebSocket and an event stream meanwhile.
func (s storefront) changesOtherRoutes() {
	v := s.visit("10.77.0.12", false)
	long := make(chan string, 1)
	go func() {
		body, err := v.request("GET", "https://wiki.example.org/slow?60s")
		long <- fmt.Sprint(body, " ", err)
	}()
	echo := v.webSocket("wiki.example.org")
	events, err := v.client.Get("https://wiki.example.org/events")
	if err != nil {
		s.Fatal(err)
	}
	defer events.Body.Close()
	if first, _ := bufio.NewReader(events.Body).ReadString('\n'); first != "data: event0\n" {
		s.Errorf("the event stream begins with %q", first)
	}
	s.says("m1", "wiki", "slow request begins")

	v.losesNoRequest(shopURL, func() {
		s.write("shop.container", shopSite("shop2"))
		s.write("api.container", site("api2", "PublishPort=8081:8080\n[X-Cluster]\nUpdateSettle=1\nRoute=shop.example.org/api api.example.org\nMachineID=m2\n"))
		v.losesNoRequest(shopURL+"api", func() { s.ctl("apply", "--yes", s.dir) })
		v.gets(shopURL, "shop2")
		v.gets("https://api.example.org/", "api2")
		s.ctl("destroy", "api")
		v.gets(shopURL+"api", "shop2")
	})
	echo("after the changes")
	if got := <-long; !strings.HasPrefix(got, "wiki ") {
		s.Errorf("the long request got %s", got)
	}
	echo("after a minute")
}

// webSocket connects to a site, and returns a function that expects a text to come back.
func (v visitor) webSocket(host string) (echo func(string)) {
	v.Helper()
	conn, err := v.dial(v.Context(), "tcp", host+":443")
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

func (s storefront) losesNoRequestInMaintenance() {
	replicas := s.startsReplicasOnOneMachine()
	s.moveAddressTo("m3")
	s.refused(1, []string{"m3 has the address", "clusterctl move ingress-address m1"}, "ingress", "enable", "--machines", "m1,m2")
	s.must("m3", "systemctl", "stop", "clusterd-ingress.socket", "clusterd-ingress.service")
	s.eventually("status names the stopped proxy", soon, func() (string, bool) { // status waits only a second for m3
		status := s.try("status").stdout
		return status, strings.Contains(status, "m3 has its address, but its proxy does not answer")
	})
	s.must("m3", "systemctl", "start", "clusterd-ingress.socket")
	s.visit(ingressAddress, false).gets(shopURL, "shop2")
	s.visit(ingressAddress, false).losesNoRequest(shopURL+"slow?20ms", func() {
		s.visit(ingressAddress, true).losesNoRequest(shopURL+"slow?20ms", func() {
			replicas.losesNoRequest(replicasURL, func() { s.ctl("machine", "drain", "m3") })
			s.ctl("machine", "restore", "m3")
			if on := s.machineOf("shop", "ingress-address"); on["shop.service"] != "m2" || on["ingress-address.service"] != "m2" {
				s.Fatalf("after the drain: %v", on)
			}
			replicas.losesNoRequest(replicasURL, func() { s.ctl("machine", "reboot", "--yes", "m2") })
		})
	})
	s.ctl("machine", "uncordon", "m1")
	s.visit("10.77.0.12", true).gets(shopURL, "shop2")
	if plan := s.ctl("rebalance", "--dry-run"); !strings.HasPrefix(plan, "Unit pair-web@1.service would move") {
		s.Errorf("rebalance does not begin with the replicas:\n%s", plan)
	}
	s.ctl("destroy", "--yes", "--set", "pair")
}

const (
	replicasURL     = "https://pair.example.org/slow?20ms"
	replicasProject = `name: pair
services:
  web:
    image: busybox
    command: /site pair
    init: true
    scale: 2
    volumes: ["/var/lib/site:/site:ro"]
    x-cluster: {Route: pair.example.org, RoutePort: 8080, UpdateSettle: 0}
`
)

// startsReplicasOnOneMachine starts them on m3, and leaves m1 cordoned.
func (s storefront) startsReplicasOnOneMachine() visitor {
	s.ctl("machine", "cordon", "m1", "m2")
	s.ctl("apply", "--yes", s.file("compose.yaml", replicasProject))
	s.ctl("machine", "uncordon", "m2")
	s.eventually("status names the pinned unit and the replicas", soon, func() (string, bool) {
		status := s.ctl("status")
		return status, strings.Contains(status, "Survives: not the loss of m1 (MachineID= pins wiki)\n") && strings.Contains(status, "Replicas: 2 of 2 of pair-web@ share m3; to separate")
	})
	v := s.visit(ingressAddress, false)
	v.gets("https://pair.example.org/", "pair")
	return v
}

func (s storefront) moveAddressTo(machine string) {
	s.Helper()
	if s.machineOf("ingress-address")["ingress-address.service"] != machine {
		s.ctl("move", "ingress-address", machine)
	}
}

func (s storefront) outlivesPowerCut() {
	if on := s.machineOf("shop", "ingress-address"); on["shop.service"] != "m3" || on["ingress-address.service"] != "m3" {
		s.Fatalf("the site and the address are not on m3: %v", on)
	}
	if err := s.lab.Kill("m3"); err != nil {
		s.Fatal(err)
	}
	s.visit(ingressAddress, true).gets(shopURL, "shop2")
}

func (s storefront) disabledLeavesNoTrace() {
	s.ctl("ingress", "disable")
	s.hasNoProxy("m1")
	s.hasNoProxy("m2")
	s.becomeActive("shop", "wiki")
}
