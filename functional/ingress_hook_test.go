package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

const (
	webURL  = "https://web.example.org/"
	wikiURL = "https://wiki.example.org/"
)

// edge is a cluster whose ingress machine is m2, which is no control machine. Its sites run on m1.
type edge struct{ visitor }

// webSite listens only a second after it is active, and has a host port that nsrun chooses.
func webSite(name string) string {
	file := site(name, "PublishPort=8080\n"+routed("web.example.org")+"Instances=3\nMinAvailable=2\nMachineID=m1\n")
	return strings.Replace(file, "Exec=/site "+name, `Exec=sh -c "sleep 1; exec /site `+name+`"`, 1)
}

func TestIngressMachine(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "edge", Machines: 2}))
	c.install("site")
	c.ctl("machine", "set", "m2", "role=edge")
	c.ctl("ingress", "enable", "--machines", "role=edge")
	for _, step := range []struct {
		name string
		do   func(edge)
	}{
		{"sites are served", edge.serves},
		{"updates fail no request", edge.updates},
		{"a long request outlives an update", edge.finishesLongRequest},
		{"a hung proxy", edge.outlastsHungProxy},
		{"no control machine", edge.servesAlone},
		{"no longer selected", edge.leavesNoTrace},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(edge{newCluster(t, c.lab).visit("10.77.0.12", false)}) }) {
			return // each step begins where the one before ended
		}
	}
}

// deploy applies all sites, with a suffix to the names of those on m1.
func (e edge) deploy(suffix string) {
	e.Helper()
	e.ctl("apply", "--yes", "--set", "edge", e.dir(map[string]string{
		"web@.container": webSite("web" + suffix),
		"wiki.service":   "[Service]\nExecStart=/var/lib/site wiki" + suffix + "\n" + routed("wiki.example.org") + "MachineID=m1\n",
		"host.container": site("host 8090", "Network=host\nExposeHostPort=8090\n[X-Cluster]\nRoute=host.example.org\nMachineID=m2\n"),
	}))
}

func (e edge) metrics() string {
	e.Helper()
	return e.must("m2", "curl", "-fsS", "--unix-socket", "/run/clusterd/clusterd.sock", "http://clusterd/metrics")
}

func (e edge) serves() {
	e.deploy("")
	e.gets(webURL, "web")
	e.gets(wikiURL, "wiki")
	e.gets("https://host.example.org/", "host")
	if got := e.metrics(); !strings.Contains(got, `clusterd_ingress_ready_instances{route="wiki.example.org`) {
		e.Errorf("the metrics of m2 lack the proxy's:\n%s", got)
	}
	if said, _ := e.on("m2", "clusterctl", "doctor", "--here", "--all"); !strings.Contains(said, "the proxy serves") {
		e.Errorf("doctor on the ingress machine:\n%s", said)
	}
	e.hasNoProxy("m1")
}

func (e edge) updates() {
	e.losesNoRequest(webURL, func() {
		e.losesNoRequest(wikiURL, func() {
			e.deploy("2")
			e.gets(webURL, "web2")
			e.gets(wikiURL, "wiki2")
		})
	})
}

func (e edge) finishesLongRequest() {
	long := make(chan string, 1)
	go func() {
		body, err := e.request("POST", wikiURL+"slow?6s")
		long <- fmt.Sprint(body, " ", err)
	}()
	e.says("m1", "wiki", "slow request begins")
	e.ctl("restart", "--no-block", "wiki")
	e.eventually("the unit's state shows the drain", soon, func() (string, bool) {
		list := e.ctl("list-units", "wiki")
		return list, strings.Contains(list, "finishing its requests")
	})
	if got := <-long; !strings.HasPrefix(got, "wiki2 ") {
		e.Errorf("the long request got %s", got)
	}
	e.gets(wikiURL, "wiki2")
}

func (e edge) outlastsHungProxy() {
	e.must("m2", "systemctl", "kill", "--signal=STOP", "clusterd-ingress.service")
	defer e.must("m2", "systemctl", "kill", "--signal=CONT", "clusterd-ingress.service")
	e.ctl("restart", "wiki")
	e.says("m1", "clusterd", "the ingress may still have requests")
	if got := e.metrics(); !strings.Contains(got, "clusterd_ingress_up 0") {
		e.Errorf("the metrics of m2 don't show that its proxy hangs:\n%s", got)
	}
}

func (e edge) servesAlone() {
	e.gets(wikiURL, "wiki2")
	e.must("m1", "systemctl", "stop", "clusterd")
	e.must("m2", "systemctl", "stop", "clusterd")
	e.must("m2", "systemctl", "restart", "clusterd-ingress.service")
	e.gets(webURL, "web2")
	if err := e.lab.Kill("m2"); err != nil {
		e.Fatal(err)
	}
	if err := e.lab.Start(e.Context(), "m2"); err != nil {
		e.Fatal(err)
	}
	e.gets(webURL, "web2")
	e.losesNoRequest(webURL, func() {
		e.must("m1", "systemctl", "start", "clusterd")
		e.gets("https://host.example.org/", "host")
	})
}

func (e edge) leavesNoTrace() {
	e.ctl("machine", "set", "m2", "role=other")
	e.hasNoProxy("m2")
}

func (e edge) hasNoProxy(machine string) {
	e.Helper()
	e.eventually(machine+" has no trace of the proxy", soon, func() (string, bool) {
		seen, _ := e.on(machine, "sh", "-c", `pidof clusterd-ingress; systemctl list-units --all --plain --no-legend 'clusterd-ingress*'
			ls -d /run/systemd/system/clusterd-ingress* /run/clusterd-ingress* /var/lib/private/clusterd-ingress /var/lib/clusterd/ingress.json 2>/dev/null`)
		return seen, seen == ""
	})
}
