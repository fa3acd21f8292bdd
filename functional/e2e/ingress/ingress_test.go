package ingress

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

func shopSite(name string) string {
	return website.Site(name, "Network=shop.network\n"+website.Routed("shop.example.org")+"Prefer=hostname=m3\n")
}

func TestIngress(t *testing.T) {
	needs.Program(t, "chromium-headless-shell", "chromium-headless-shell")
	needs.Program(t, "certutil", "libnss3-tools")
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "ingress", Machines: 3}))
	c.Install("site")
	c.Must("m1", "ufw", "allow", "8080/tcp") // the wiki is no container
	dir := c.DirWith(map[string]string{
		"shop.network":   netprobe.OverlayNetwork,
		"shop.container": shopSite("shop"),
		"api.container": website.Site("api", "PublishPort=8081:8080\n[X-Cluster]\nRoute=shop.example.org/api\n"+
			"MachineID=m2\n"),
		"wiki.service": "[Service]\nExecStart=/var/lib/site wiki\n" + website.Routed("wiki.example.org") + "MachineID=m1\n",
	})
	for _, step := range []struct {
		name string
		do   func(website.Storefront)
	}{
		{"a port is taken", refusesTakenPort},
		{"each kind of unit is served", servesEachKind},
		{"a browser", servesBrowser},
		{"other routes change", changesOtherRoutes},
		{"a drain and a reboot", losesNoRequestInMaintenance},
		{"a power cut", outlivesPowerCut},
		{"disabled", disabledLeavesNoTrace},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(website.Storefront{Cluster: cluster.New(t, c.Lab), Dir: dir}) }) {
			return // each step begins where the one before ended
		}
	}
}

func hasNoProxy(s website.Storefront, machine string) {
	s.Helper()
	s.Eventually(machine+" has no trace of the ingress", cluster.Soon, func() (string, bool) {
		seen, _ := s.On(machine, "sh", "-c", "ss -Hltn '( sport = :80 or sport = :443 )'; pidof clusterd-ingress; find /var/lib/private/clusterd-ingress -type f 2>/dev/null; ip -o address | grep "+website.IngressAddress)
		return seen, seen == ""
	})
}

func refusesTakenPort(s website.Storefront) {
	hasNoProxy(s, "m2")
	s.Must("m2", "systemd-run", "--quiet", "--unit=squatter", "/var/lib/site", "squatter", "443")
	s.Eventually("the port is taken", cluster.Soon, func() (string, bool) {
		seen := s.Must("m2", "ss", "-Hltn", "sport = :443")
		return seen, seen != ""
	})
	s.Refused(1, []string{"port 443 of m2", "--machines"}, "ingress", "enable")
	s.Must("m2", "systemctl", "stop", "squatter")
	s.Refused(2, []string{"--address: 10.77.0.12"}, "ingress", "enable", "--address", "10.77.0.12/24")
	hasNoProxy(s, "m1")
}

func servesEachKind(s website.Storefront) {
	if said := s.Ctl("ingress", "enable", "--address", website.IngressAddress+"/24"); !strings.Contains(said, "hold all certificates") {
		s.Errorf("enable doesn't say what the machines get:\n%s", said)
	}
	if shown := s.Ctl("ingress", "show"); strings.Count(shown, "serving") != 3 || !strings.Contains(shown, "Held by: m") {
		s.Errorf("enable has not waited for the proxies and the address:\n%s", shown)
	}
	s.Ctl("apply", "--yes", s.Dir)
	s.Refused(5, []string{"/thief.container:10: the host shop.example.org"}, "apply", "--yes", "--set", "other",
		s.File("thief.container", website.Site("thief", "PublishPort=8080\n[X-Cluster]\nRoute=shop.example.org\n")))
	for _, address := range []string{website.IngressAddress, "10.77.0.11", "10.77.0.12", "10.77.0.13"} {
		v := website.Visit(s.Cluster, address, true)
		v.Gets(website.ShopURL+"apiary", "shop")
		v.Gets(website.ShopURL+"api/orders", "api")
		v.Gets("https://wiki.example.org/", "wiki")
	}
	s.Must("m3", "sh", "-c", "clusterctl ingress ca --domains= >/run/root.crt")
	got := s.Must("m3", "curl", "-sSL", "--cacert", "/run/root.crt", "--connect-to", "::10.77.0.11", "-H",
		"X-Forwarded-For: 192.0.2.66", "-w", "%{url_effective} %{http_version}", "http://shop.example.org/a?b")
	if want := "shop 10.77.0.13\nhttps://shop.example.org/a?b 2"; got != want {
		s.Errorf("curl, by way of port 80, got %q, want %q", got, want)
	}
	s.Says("m1", "clusterd-ingress", "/api/orders")
	s.Refused(6, []string{"ingress"}, "start", s.File("caddy.container", website.Site("caddy", "PublishPort=80:8080\n")))
	s.Ctl("destroy", "caddy")
}

// servesBrowser runs Chromium in the lab's network, with only the cluster's authority added.
func servesBrowser(s website.Storefront) {
	home := s.Cluster.DirWith(map[string]string{"root.crt": s.Ctl("ingress", "ca", "--domains=")})
	ctx, cancel := context.WithCancel(s.Context())
	browser := exec.CommandContext(ctx, "nsenter", "--net="+s.Lab.Netns(), "sh", "-ec", `mkdir -p .pki/nssdb
certutil -d sql:.pki/nssdb -N --empty-password
certutil -d sql:.pki/nssdb -A -t C,, -n cluster -i root.crt
exec chromium-headless-shell --no-sandbox --disable-gpu --disable-background-networking --no-proxy-server --remote-debugging-port=0 --user-data-dir=profile \
	--host-resolver-rules='MAP shop.example.org `+website.IngressAddress+`, MAP * ~NOTFOUND' `+website.ShopURL+"page")
	var said strings.Builder
	browser.Dir = home
	browser.Env = append(os.Environ(), "HOME="+home, "TMPDIR="+home)
	browser.Stderr = &said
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
	s.Eventually("the page reports HTTP/2, an event and an echo", 4*cluster.Soon, func() (string, bool) {
		log := s.Journal("m3", "shop")
		return log, strings.Contains(log, "the browser saw true,h2,event0,hello")
	})
}

// changesOtherRoutes holds a long request, a WebSocket and an event stream meanwhile.
func changesOtherRoutes(s website.Storefront) {
	v := website.Visit(s.Cluster, "10.77.0.12", false)
	long := make(chan string, 1)
	go func() {
		body, err := v.Request("GET", "https://wiki.example.org/slow?60s")
		long <- fmt.Sprint(body, " ", err)
	}()
	echo := v.WebSocket("wiki.example.org")
	events, err := v.Client.Get("https://wiki.example.org/events")
	if err != nil {
		s.Fatal(err)
	}
	defer events.Body.Close()
	if first, _ := bufio.NewReader(events.Body).ReadString('\n'); first != "data: event0\n" {
		s.Errorf("the event stream begins with %q", first)
	}
	s.Says("m1", "wiki", "slow request begins")

	v.LosesNoRequest(website.ShopURL, func() {
		s.Write("shop.container", shopSite("shop2"))
		s.Write("api.container", website.Site("api2",
			"PublishPort=8081:8080\n[X-Cluster]\nUpdateSettle=1\nRoute=shop.example.org/api api.example.org\nMachineID=m2\n"))
		v.LosesNoRequest(website.ShopURL+"api", func() { s.Ctl("apply", "--yes", s.Dir) })
		v.Gets(website.ShopURL, "shop2")
		v.Gets("https://api.example.org/", "api2")
		s.Ctl("destroy", "api")
		v.Gets(website.ShopURL+"api", "shop2")
	})
	echo("after the changes")
	if got := <-long; !strings.HasPrefix(got, "wiki ") {
		s.Errorf("the long request got %s", got)
	}
	echo("after a minute")
}

func losesNoRequestInMaintenance(s website.Storefront) {
	replicas := startsReplicasOnOneMachine(s)
	s.MoveAddressTo("m3")
	s.Refused(1, []string{"m3 has the address", "clusterctl move ingress-address m1"}, "ingress", "enable", "--machines", "m1,m2")
	s.Must("m3", "systemctl", "stop", "clusterd-ingress.socket", "clusterd-ingress.service")
	s.Eventually("status names the stopped proxy", cluster.Soon, func() (string, bool) { // status waits only a second for m3
		status := s.Try("status").Stdout
		return status, strings.Contains(status, "m3 has its address, but its proxy does not answer")
	})
	s.Must("m3", "systemctl", "start", "clusterd-ingress.socket")
	website.Visit(s.Cluster, website.IngressAddress, false).Gets(website.ShopURL, "shop2")
	website.Visit(s.Cluster, website.IngressAddress, false).LosesNoRequest(website.ShopURL+"slow?20ms", func() {
		website.Visit(s.Cluster, website.IngressAddress, true).LosesNoRequest(website.ShopURL+"slow?20ms", func() {
			replicas.LosesNoRequest(replicasURL, func() { s.Ctl("machine", "drain", "m3") })
			s.Ctl("machine", "restore", "m3")
			if on := s.MachineOf("shop", "ingress-address"); on["shop.service"] != "m2" ||
				on["ingress-address.service"] != "m2" {
				s.Fatalf("after the drain: %v", on)
			}
			replicas.LosesNoRequest(replicasURL, func() { s.Ctl("machine", "reboot", "--yes", "m2") })
		})
	})
	s.Ctl("machine", "uncordon", "m1")
	website.Visit(s.Cluster, "10.77.0.12", true).Gets(website.ShopURL, "shop2")
	if plan := s.Ctl("rebalance", "--dry-run"); !strings.HasPrefix(plan, "Unit pair-web@1.service would move") {
		s.Errorf("rebalance does not begin with the replicas:\n%s", plan)
	}
	s.Ctl("destroy", "--yes", "--set", "pair")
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
func startsReplicasOnOneMachine(s website.Storefront) website.Visitor {
	s.Ctl("machine", "cordon", "m1", "m2")
	s.Ctl("apply", "--yes", s.File("compose.yaml", replicasProject))
	s.Ctl("machine", "uncordon", "m2")
	s.Eventually("status names the pinned unit and the replicas", cluster.Soon, func() (string, bool) {
		status := s.Ctl("status")
		return status, strings.Contains(status, "Survives: not the loss of m1 (MachineID= pins wiki)\n") &&
			strings.Contains(status, "Replicas: 2 of 2 of pair-web@ share m3; to separate")
	})
	v := website.Visit(s.Cluster, website.IngressAddress, false)
	v.Gets("https://pair.example.org/", "pair")
	return v
}

func outlivesPowerCut(s website.Storefront) {
	if on := s.MachineOf("shop", "ingress-address"); on["shop.service"] != "m3" || on["ingress-address.service"] != "m3" {
		s.Fatalf("the site and the address are not on m3: %v", on)
	}
	if err := s.Lab.Kill("m3"); err != nil {
		s.Fatal(err)
	}
	website.Visit(s.Cluster, website.IngressAddress, true).Gets(website.ShopURL, "shop2")
}

func disabledLeavesNoTrace(s website.Storefront) {
	s.Ctl("ingress", "disable")
	hasNoProxy(s, "m1")
	hasNoProxy(s, "m2")
	s.BecomeActive("shop", "wiki")
}
