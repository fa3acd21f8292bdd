package functional

import (
	"net/http"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// staleProxy is a shop on m1 that gets one guard after the other, while things go wrong on m2.
type staleProxy struct {
	backOffice
	guards string
}

func TestNoProxyKeepsOldGuards(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "stale", Machines: 2, Machine: lab.Kind{DiskBytes: 1 << 30}}).with(bin, "m1")
	c.install("site")
	c.ctl("ingress", "enable")
	s := &staleProxy{backOffice: backOffice{c, c.visit("10.77.0.11", true), c.visit("10.77.0.12", false)}}
	s.setSecret("admins", "ann"+officeHash)
	s.ctl(s.apply("v1", "m1", "")...)
	s.m2.gets(shopURL, "v1")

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
	if r := s.try(command...); r.code != code || strings.Contains(r.String(), "not confirmed by m2") != want {
		s.Errorf("m2 should be named: %v; %v", want, r)
	}
}

// refuses checks the first answer of the proxy on m2.
func (s *staleProxy) refuses(path string) (status int) {
	s.Helper()
	s.eventually("m2 answers", 2*soon, func() (string, bool) {
		s.m2.client.CloseIdleConnections()
		status = s.m2.statusOfGet(s.Context(), shopURL+path)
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
	s.cutPower("m2")
	s.must("m1", "systemctl", "stop", "clusterd")
	s.powerOn("m2")
	s.check(s.lab.Heal())
	s.refuses(path)
	s.must("m1", "systemctl", "start", "clusterd")
	s.awaitRejoined()
	s.m2.gets(shopURL, "v1")
	s.m2.meetsStatus(shopURL+path, http.StatusUnauthorized)
}

func (s *staleProxy) hasAFullDisk() {
	s.must("m2", "systemd-run", "sh", "-c", "for i in $(seq 2000); do head -c 64M /dev/zero >>/var/tmp/rest; sleep 0.05; done")
	s.check(s.lab.Fill("m2"))
	s.ctl(s.guard("full")...)
	s.m2.meetsStatus(shopURL+"full", http.StatusUnauthorized)
	s.eventually("ingress show names the disk", 2*soon, func() (string, bool) {
		seen := s.try("ingress", "show").String()
		return seen, strings.Contains(seen, "no space left")
	})
	s.must("m2", "sh", "-ec", "systemctl stop clusterd; systemctl restart clusterd-ingress")
	if s.refuses("full") != http.StatusUnauthorized {
		s.Error("the restarted proxy has lost its routes")
	}
	s.bootsAlone("full")
	s.must("m2", "rm", "-f", "/var/tmp/rest")
}

func (s *staleProxy) isCutOff() {
	s.check(s.lab.Partition("m2"))
	s.names(true, s.guard("cut")...)
	s.names(false, "start", s.file("old.target", "[X-Cluster]\nMachineMetadata=hostname=m1\nRoute=old.example.org redirect=shop.example.org allow=none\n"))
	s.names(true, "secret", "set", "admins", s.file("admins", "bob"+officeHash))
	s.names(false, "secret", "set", "other", s.file("other", "text"))
	s.check(s.lab.Heal())
	s.awaitAlive()
	s.m2.gets("https://bob:password@shop.example.org/cut", "v1")
	s.names(false, s.guard("healed")...)
	s.refuses("healed")
}

func (s *staleProxy) rejoinsOutsideTheIngress() {
	token := strings.TrimSpace(s.ctl("token", "create", "--worker"))
	s.must("m2", "sh", "-ec", "systemctl stop clusterd; mv /var/lib/clusterd /var/lib/former")
	s.eventually("m2 is removed", 2*soon, func() (string, bool) {
		r := s.try("machine", "remove", "--force", "m2")
		return r.String(), r.code == 0
	})
	s.must("m2", "sh", "-ec", "hostname worker; systemd-id128 new >/etc/machine-id\n"+
		"clusterd join --address 10.77.0.12 "+token+"; systemctl start clusterd")
	s.eventually("the proxy and its keys are gone", 2*soon, func() (string, bool) {
		left, _ := s.on("m2", "sh", "-c", "ls -d /run/clusterd-ingress* /var/lib/private/clusterd-ingress 2>/dev/null; ss -Hltn sport = 443")
		return left, strings.TrimSpace(left) == ""
	})
}
