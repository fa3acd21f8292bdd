package releases

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// pageSite needs nothing of its machine, so a deployer may run it. It responds with 404 unless its page is index.html.
const pageSite = `services:
  web:
    image: busybox
    init: true
    command: sh -c 'echo shop %s >/tmp/%s; exec httpd -f -p 8080 -h /tmp'
    deploy: {%s}
    x-cluster: {Route: shop.example.test, RoutePort: 8080}
`

// deployedSite is a site without a health check, which a deployer updates from m1.
type deployedSite struct {
	*cluster.Cluster
	deploy   string // the keys below that one
	releases int
}

func newDeployedSite(t *testing.T, name string, machines int, deploy string) *deployedSite {
	s := &deployedSite{Cluster: cluster.BootUnchecked(t, name, machines), deploy: deploy}
	s.Must("m1", "sh", "-c", "cd /root && mkdir shop && clusterd operator ci --role deployer --set shop && sync")
	s.Ctl("grant", "--set", "shop", "--host", "shop.example.test")
	s.apply("index.html", "", 0)
	return s
}

func (s *deployedSite) apply(page, flags string, wantCode int) {
	s.Helper()
	s.releases++
	s.Pipe("m1", fmt.Appendf(nil, pageSite, fmt.Sprint(s.releases), page, s.deploy), "cat >/root/shop/compose.yaml")
	const deployer = "clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt"
	if out, code := s.On("m1", "sh", "-c", "cd /root && "+deployer+" apply -y ./shop "+flags); code != wantCode {
		s.Fatalf("release %d: want exit code %d, got %d:\n%s", s.releases, wantCode, code, out)
	}
}

// begin returns a machine on which the new version runs, once it does.
func (s *deployedSite) begin(page string) (canary string) {
	s.Helper()
	s.apply(page, "--no-block", 0)
	s.Eventually("the new version runs", 2*cluster.Soon, func() (string, bool) {
		for _, canary = range s.Running() {
			const script = `cat /proc/[0-9]*/cmdline 2>/dev/null | grep -qa "[s]hop $0 >"`
			if _, code := s.On(canary, "sh", "-c", script, fmt.Sprint(s.releases)); code == 0 {
				return "", true
			}
		}
		return "", false
	})
	return canary
}

// ends waits for the verdict, and for the visitors of each running machine to get the page of a release.
func (s *deployedSite) ends(verdict string, served int) {
	s.Helper()
	row := fmt.Sprintf(`\n%d\s+%s`, s.releases, verdict)
	console.Run(s.Cluster, "", []console.Step{{"the verdict", "clusterctl history --set shop", 4 * time.Minute, 0, row}})
	for _, m := range s.Running() {
		v := website.Visit(s.Cluster, s.MachineCalled(m).Address, false)
		s.Eventually(fmt.Sprint(m, " serves release ", served), 2*cluster.Soon, func() (string, bool) {
			body, err := v.Request("GET", "https://shop.example.test/")
			return fmt.Sprint(body, err), strings.TrimPrefix(body, "shop ") == fmt.Sprint(served)
		})
	}
}

func TestVerdictOutlastsPowerCuts(t *testing.T) {
	s := newDeployedSite(t, "cutwatch", 3, "replicas: 2")
	s.apply("lost.html", "", 9)
	s.ends("rolled back", 1)
	cut := func(machine, verdict string, served int) {
		t.Helper()
		s.CutPower(machine)
		s.ends(verdict, served)
		s.PowerOn(machine)
		s.AwaitRejoined()
		s.ends(verdict, served)
	}
	cut(s.begin("lost.html"), "rolled back", 1)
	s.begin("lost.html")
	cut(controlplane.EngineLeader(s.Cluster), "rolled back", 1)
	canary := s.begin("index.html")
	cut(canary, "good", s.releases)
}

func TestVerdictOutlastsAReboot(t *testing.T) {
	s := newDeployedSite(t, "bootwatch", 1, "")
	s.RebootOnly(s.begin("lost.html"))
	s.ends("rolled back", 1)
	s.deploy = "update_config: {order: stop-first}" // so no old instance is left to compare with
	s.RebootOnly(s.begin("lost.html"))
	s.ends("rolled back", 1)
	s.RebootOnly(s.begin("index.html"))
	s.ends("good", s.releases)
}
