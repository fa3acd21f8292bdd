package enroll

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/registry/api"
)

// outcome is all that the user sees of a plan.
func (s *scene) outcome() string {
	p, err := NewPlan(s.Request)
	if err != nil {
		return "refused: " + err.Error()
	}
	return p.String() + strings.Join(p.Warnings, "\n")
}

func TestAMemberThatTakesNoUnitsIsNamed(t *testing.T) {
	for _, c := range []struct {
		cordon, drain bool
		want          string
	}{
		{false, false, "[]"},
		{true, false, "[a: it stays cordoned; to place units there: clusterctl machine uncordon a]"},
		{false, true, "[a: it stays drained; to place units there: clusterctl machine restore a]"},
		{true, true, "[a: it stays drained; to place units there: clusterctl machine restore a]"},
	} {
		s := newScene()
		s.client("a", "c")
		member(s.a, "c1", "0.6.1")
		s.Listed[0].Cordon, s.Listed[0].Drain, s.Listed[1].Drain = c.cordon, c.drain, true
		if p, err := NewPlan(s.Request); err != nil || fmt.Sprint(p.Warnings) != c.want {
			t.Errorf("%+v: got %s", c, s.outcome())
		}
	}
}

func TestWhoGetsACertificate(t *testing.T) {
	const sure = "sudo asks for a password\n"
	const perhaps = "only if this becomes a control machine"
	control := func(s *scene, version string) {
		member(s.a, "c1", version)
		s.a.control = true
		s.Machines = s.Machines[:1]
	}
	for _, c := range []struct {
		name    string
		arrange func(*scene)
		want    string // empty: no certificate
	}{
		{"a new cluster", func(*scene) {}, sure},
		{"sudo asks for no password", func(s *scene) { s.a.Login.SudoPassword = false }, ""},
		{"the client has one", func(s *scene) { s.Operator = "" }, ""},
		{"a second laptop", func(s *scene) { control(s, "0.6.1") }, sure},
		{"a renewal", func(s *scene) {
			s.client("a")
			control(s, "0.6.1")
		}, sure},
		{"a new machine", func(s *scene) { s.client("c") }, perhaps},
		{"a new worker", func(s *scene) {
			s.client("c")
			s.Worker = true
		}, ""},
		{"a member without the keys", func(s *scene) {
			s.client("a")
			member(s.a, "c1", "0.6.1")
		}, ""},
		{"0.5 with its rule", func(s *scene) {
			control(s, "0.5.0")
			s.a.granted = true
		}, ""},
		{"0.5 without it", func(s *scene) { control(s, "0.5.0") }, "refused: a: its sudo asks for a password"},
	} {
		s := newScene()
		s.Operator = "ann-laptop"
		s.a.Login.SudoPassword = true
		c.arrange(s)
		got := s.outcome()
		if !strings.Contains(got, c.want) || strings.Contains(got, "certificate") != (c.want != "") {
			t.Errorf("%s: got %s", c.name, got)
		}
	}
}

func TestMachinesWithoutACommonFamilyAreRefused(t *testing.T) {
	const six = "[2001:db8::2]:22"
	onlySix := func(s *scene) { wire(s.b, six, six, "2001:db8::2/64") }
	for _, c := range []struct {
		name    string
		arrange func(*scene)
		want    string
	}{
		{"two new machines", onlySix, "b: it has no IPv4 address, so it can't call a at 192.0.2.1"},
		{"IPv6 joins IPv4", func(s *scene) { s.client("c"); onlySix(s) }, "b: it has no IPv4 address, so it can't call c at 192.0.2.3"},
		{"IPv4 joins IPv6", func(s *scene) { s.client("c"); s.Listed[0].Address = "2001:db8::3" }, "refused: a: it has no IPv6 address"},
		{"the other has both", func(s *scene) {
			onlySix(s)
			wire(s.a, "192.0.2.1:22", "192.0.2.1:22", "192.0.2.1/32,2001:db8::1/64")
		}, "create the cluster at 2001:db8::1"},
		{"a dead machine doesn't count", func(s *scene) {
			s.client("c", "d")
			s.Listed[1].Address, s.Listed[1].State = "2001:db8::4", api.StateDead
		}, "join the cluster"},
		{"without iproute2 nothing is known", func(s *scene) { s.b.Addresses = nil }, "join the cluster"},
	} {
		s := newScene()
		if c.arrange(s); !strings.Contains(s.outcome(), c.want) {
			t.Errorf("%s: got %s", c.name, s.outcome())
		}
	}
}

// One control machine dates a token, and another checks it by its own clock.
func TestATokenOutlastsTheClocksThatAreAccepted(t *testing.T) {
	if apart := 2 * clockOffsetMax; tokenTTL <= apart {
		t.Errorf("a token lasts %v, but clocks may be %v apart", tokenTTL, apart)
	}
}

func TestAMemberWithoutThePackageGetsItAgain(t *testing.T) {
	const again = "amd64\n  install clusterd 0.6.1\n  start clusterd"
	for _, c := range []struct {
		name, ran, arch string
		uninstalled     bool
		want            string
	}{
		{"the same release", "0.6.1", "amd64", true, again},
		{"a build of it", "0.6.1+2027.ab", "amd64", true, again},
		{"0.3", "11b9379f", "amd64", true, again},
		{"a newer release", "0.7.0", "amd64", true, "refused: a: it ran clusterd 0.7.0"},
		{"no package fits", "0.6.1", "arm64", true, "refused: a: there is no .deb package"},
		{"installed from source", "0.6.1", "amd64", false, "amd64\n  start clusterd"},
	} {
		s := newScene()
		s.client("a")
		member(s.a, "c1", "")
		s.a.Active, s.a.uninstalled, s.a.Arch, s.Listed[0].Software = false, c.uninstalled, c.arch, c.ran
		if got := s.outcome(); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s", c.name, got)
		}
	}
}

func TestCanReconnect(t *testing.T) {
	for _, c := range []struct {
		name    string
		arrange func(*scene)
		want    bool
	}{
		{"the control machine is stopped", func(*scene) {}, true},
		{"both are stopped", func(s *scene) { s.b.Active = false }, true},
		{"the control machine has restored the cluster", func(s *scene) { s.a.Active = true }, true},
		{"no control machine is named", func(s *scene) { s.a.control = false }, false},
		{"a new machine is named", func(s *scene) { s.b.Cluster = "" }, false},
		{"both were reinstalled", func(s *scene) { s.Machines = newScene().Machines }, false},
		{"both are in another cluster", func(s *scene) { s.a.Cluster, s.b.Cluster = "c2", "c2" }, false},
	} {
		s := newScene()
		member(s.a, "c1", "0.6.1")
		member(s.b, "c1", "0.6.1")
		s.a.control, s.a.Active = true, false
		if c.arrange(s); CanReconnect("c1", s.Machines) != c.want {
			t.Errorf("%s: want %v", c.name, c.want)
		}
	}
}
