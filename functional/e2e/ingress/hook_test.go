package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// edge is a cluster whose ingress machine is m2, which is no control machine. Its sites run on m1.
type edge struct{ website.Visitor }

// webSite listens only a second after it is active, and has a host port that nsrun chooses.
func webSite(name string) string {
	file := website.Site(name, "PublishPort=8080\n"+website.Routed("web.example.org")+"Instances=3\nMinAvailable=2\n"+
		"MachineID=m1\n")
	return strings.Replace(file, "Exec=/site "+name, `Exec=sh -c "sleep 1; exec /site `+name+`"`, 1)
}

func TestIngressMachine(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "edge", Machines: 2}))
	c.Install("site")
	c.Ctl("machine", "set", "m2", "role=edge")
	c.Ctl("ingress", "enable", "--machines", "role=edge")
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
		if !t.Run(step.name, func(t *testing.T) {
			step.do(edge{website.Visit(cluster.New(t, c.Lab), "10.77.0.12",
				false)})
		}) {
			return // each step begins where the one before ended
		}
	}
}

// deploy applies all sites, with a suffix to the names of those on m1.
func (e edge) deploy(suffix string) {
	e.Helper()
	e.Ctl("apply", "--yes", "--set", "edge", e.DirWith(map[string]string{
		"web@.container": webSite("web" + suffix),
		"wiki.service":   "[Service]\nExecStart=/var/lib/site wiki" + suffix + "\n" + website.Routed("wiki.example.org") + "MachineID=m1\n",
		"host.container": website.Site("host 8090", "Network=host\nExposeHostPort=8090\n[X-Cluster]\nRoute=host.example.org\nMachineID=m2\n"),
	}))
}

func (e edge) metrics() string {
	e.Helper()
	return e.Must("m2", "curl", "-fsS", "--unix-socket", "/run/clusterd/clusterd.sock", "http://clusterd/metrics")
}

func (e edge) serves() {
	e.deploy("")
	e.Gets(website.WebURL, "web")
	e.Gets(website.WikiURL, "wiki")
	e.Gets("https://host.example.org/", "host")
	if got := e.metrics(); !strings.Contains(got, `clusterd_ingress_ready_instances{route="wiki.example.org`) {
		e.Errorf("the metrics of m2 lack the proxy's:\n%s", got)
	}
	if said, _ := e.On("m2", "clusterctl", "doctor", "--here", "--all"); !strings.Contains(said, "the proxy serves") {
		e.Errorf("doctor on the ingress machine:\n%s", said)
	}
	e.hasNoProxy("m1")
}

func (e edge) updates() {
	e.LosesNoRequest(website.WebURL, func() {
		e.LosesNoRequest(website.WikiURL, func() {
			e.deploy("2")
			e.Gets(website.WebURL, "web2")
			e.Gets(website.WikiURL, "wiki2")
		})
	})
}

func (e edge) finishesLongRequest() {
	long := make(chan string, 1)
	go func() {
		body, err := e.Request("POST", website.WikiURL+"slow?6s")
		long <- fmt.Sprint(body, " ", err)
	}()
	e.Says("m1", "wiki", "slow request begins")
	e.Ctl("restart", "--no-block", "wiki")
	e.Eventually("the unit's state shows the drain", cluster.Soon, func() (string, bool) {
		list := e.Ctl("list-units", "wiki")
		return list, strings.Contains(list, "finishing its requests")
	})
	if got := <-long; !strings.HasPrefix(got, "wiki2 ") {
		e.Errorf("the long request got %s", got)
	}
	e.Gets(website.WikiURL, "wiki2")
}

func (e edge) outlastsHungProxy() {
	e.Must("m2", "systemctl", "kill", "--signal=STOP", "clusterd-ingress.service")
	defer e.Must("m2", "systemctl", "kill", "--signal=CONT", "clusterd-ingress.service")
	e.Ctl("restart", "wiki")
	e.Says("m1", "clusterd", "the ingress may still have requests")
	if got := e.metrics(); !strings.Contains(got, "clusterd_ingress_up 0") {
		e.Errorf("the metrics of m2 don't show that its proxy hangs:\n%s", got)
	}
}

func (e edge) servesAlone() {
	e.Gets(website.WikiURL, "wiki2")
	e.Must("m1", "systemctl", "stop", "clusterd")
	e.Must("m2", "systemctl", "stop", "clusterd")
	e.Must("m2", "systemctl", "restart", "clusterd-ingress.service")
	e.Gets(website.WebURL, "web2")
	if err := e.Lab.Kill("m2"); err != nil {
		e.Fatal(err)
	}
	if err := e.Lab.Start(e.Context(), "m2"); err != nil {
		e.Fatal(err)
	}
	e.Gets(website.WebURL, "web2")
	e.LosesNoRequest(website.WebURL, func() {
		e.Must("m1", "systemctl", "start", "clusterd")
		e.Gets("https://host.example.org/", "host")
	})
}

func (e edge) leavesNoTrace() {
	e.Ctl("machine", "set", "m2", "role=other")
	e.hasNoProxy("m2")
}

func (e edge) hasNoProxy(machine string) {
	e.Helper()
	e.Eventually(machine+" has no trace of the proxy", cluster.Soon, func() (string, bool) {
		seen, _ := e.On(machine, "sh", "-c", `pidof clusterd-ingress; systemctl list-units --all --plain --no-legend 'clusterd-ingress*'
			ls -d /run/systemd/system/clusterd-ingress* /run/clusterd-ingress* /var/lib/private/clusterd-ingress /var/lib/clusterd/ingress.json 2>/dev/null`)
		return seen, seen == ""
	})
}
