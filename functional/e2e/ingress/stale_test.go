package ingress

import (
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

// staleProxy is a shop on m1 that gets one guard after the other, while things go wrong on m2.
type staleProxy struct {
	backOffice
	guards string
}

func TestNoProxyKeepsOldGuards(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "stale", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}}).With(cluster.Bin,
		"m1")
	c.Install("site")
	c.Ctl("ingress", "enable")
	s := &staleProxy{backOffice: backOffice{c, website.Visit(c, "10.77.0.11", true),
		website.Visit(c, "10.77.0.12", false)}}
	s.SetSecret("admins", "ann"+website.OfficeHash)
	s.Ctl(s.apply("v1", "m1", "")...)
	s.m2.Gets(website.ShopURL, "v1")

	s.names(false, s.guard("first")...)
	s.bootsAlone("first")
	s.hasAFullDisk()
	s.isCutOff()
	s.rejoinsOutsideTheIngress()
}

// guard returns the command that guards another path.
func (s *staleProxy) guard(path string) []string {
	s.guards += "Route=shop.example.org/" + path + " password=admins\n"
	return s.apply("v1", "m1", s.guards)
}

// names checks whether a command names m2, and so exits with 10.
func (s *staleProxy) names(want bool, command ...string) {
	s.Helper()
	code := map[bool]int{true: 10}[want]
	if r := s.Try(command...); r.Code != code || strings.Contains(r.String(), "not confirmed by m2") != want {
		s.Errorf("m2 should be named: %v; %v", want, r)
	}
}

// refuses checks the first answer of the proxy on m2.
func (s *staleProxy) refuses(path string) (status int) {
	s.Helper()
	s.Eventually("m2 answers", 2*cluster.Soon, func() (string, bool) {
		s.m2.Client.CloseIdleConnections()
		status = s.m2.StatusOfGet(s.Context(), website.ShopURL+path)
		return "no answer", status != 0
	})
	if status != http.StatusUnauthorized && status != http.StatusServiceUnavailable {
		s.Errorf("/%s gets status %d", path, status)
	}
	return status
}

// bootsAlone cuts the power of m2, which then finds no control machine.
func (s *staleProxy) bootsAlone(path string) {
	s.Helper()
	s.CutPower("m2")
	s.Must("m1", "systemctl", "stop", "clusterd")
	s.PowerOn("m2")
	s.Check(s.Lab.Heal())
	s.refuses(path)
	s.Must("m1", "systemctl", "start", "clusterd")
	s.AwaitRejoined()
	s.m2.Gets(website.ShopURL, "v1")
	s.m2.MeetsStatus(website.ShopURL+path, http.StatusUnauthorized)
}

func (s *staleProxy) hasAFullDisk() {
	s.Must("m2", "systemd-run", "sh", "-c", "for i in $(seq 2000); do head -c 64M /dev/zero >>/var/tmp/rest; sleep 0.05; done")
	s.Check(s.Lab.Fill("m2"))
	s.Ctl(s.guard("full")...)
	s.m2.MeetsStatus(website.ShopURL+"full", http.StatusUnauthorized)
	s.Eventually("ingress show names the disk", 2*cluster.Soon, func() (string, bool) {
		seen := s.Try("ingress", "show").String()
		return seen, strings.Contains(seen, "no space left")
	})
	s.Must("m2", "sh", "-ec", "systemctl stop clusterd; systemctl restart clusterd-ingress")
	if s.refuses("full") != http.StatusUnauthorized {
		s.Error("the restarted proxy has lost its routes")
	}
	s.bootsAlone("full")
	s.Must("m2", "rm", "-f", "/var/tmp/rest")
}

func (s *staleProxy) isCutOff() {
	s.Check(s.Lab.Partition("m2"))
	s.names(true, s.guard("cut")...)
	s.names(false, "start", s.File("old.target", "[X-Cluster]\nMachineMetadata=hostname=m1\nRoute=old.example.org redirect=shop.example.org allow=none\n"))
	s.names(true, "secret", "set", "admins", s.File("admins", "bob"+website.OfficeHash))
	s.names(false, "secret", "set", "other", s.File("other", "text"))
	s.Check(s.Lab.Heal())
	s.AwaitAlive()
	s.m2.Gets("https://bob:password@shop.example.org/cut", "v1")
	s.names(false, s.guard("healed")...)
	s.refuses("healed")
}

func (s *staleProxy) rejoinsOutsideTheIngress() {
	token := strings.TrimSpace(s.Ctl("token", "create", "--worker"))
	s.Must("m2", "sh", "-ec", "systemctl stop clusterd; mv /var/lib/clusterd /var/lib/former")
	s.Eventually("m2 is removed", 2*cluster.Soon, func() (string, bool) {
		r := s.Try("machine", "remove", "--force", "m2")
		return r.String(), r.Code == 0
	})
	s.Must("m2", "sh", "-ec", "hostname worker; systemd-id128 new >/etc/machine-id\n"+
		"clusterd join --address 10.77.0.12 "+token+"; systemctl start clusterd")
	s.Eventually("the proxy and its keys are gone", 2*cluster.Soon, func() (string, bool) {
		left, _ := s.On("m2", "sh", "-c", "ls -d /run/clusterd-ingress* /var/lib/private/clusterd-ingress 2>/dev/null; ss -Hltn sport = 443")
		return left, strings.TrimSpace(left) == ""
	})
}
