package attention

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
)

func TestAcknowledgementHidesNothingNewOrWorse(t *testing.T) {
	ofUnit := func(version uint64, states ...api.UnitState) Problem {
		return List(nil, []api.Unit{{Name: "a.service", Version: version, States: states}}, time.Now())[0]
	}
	ofMachine := func(m api.Machine) Problem {
		m.State = api.StateAlive
		return List([]api.Machine{m}, nil, time.Now())[0]
	}
	closed := func(ports string) Problem { return ofMachine(api.Machine{PathFaults: []api.PathFault{{What: ports}}}) }
	looping := func(n uint32) Problem { return ofUnit(1, api.UnitState{Sub: "auto-restart", Restarts: n}) }
	ofVolume := func(kind, what string) Problem { return OfCopies(api.CopyProblem{Kind: kind, What: what}) }
	failed := api.UnitState{Hostname: "m1", Active: "failed"}
	unwell := api.UnitState{Hostname: "m2", Health: "unhealthy"}
	disk := ofMachine(api.Machine{DiskPercent: 86})
	for _, row := range []struct {
		name     string
		was, is  Problem
		isHidden bool
	}{
		{"the same port", closed("80/tcp"), closed("80/tcp"), true},
		{"a new wording", closed("has 80/tcp closed"), closed("gets no packets at 80/tcp."), true},
		{"another port", closed("80/tcp"), closed("443/tcp"), false},
		{"more restarts", looping(4), looping(9), true},
		{"a new version", ofUnit(1, failed), ofUnit(2, failed), false},
		{"a second copy", ofUnit(1, failed), ofUnit(1, failed, unwell), false},
		{"a disk varies", disk, ofMachine(api.Machine{DiskPercent: 88}), true},
		{"a disk fills", disk, ofMachine(api.Machine{DiskPercent: 96}), false},
		{"a fault behind the disk", disk, ofMachine(api.Machine{DiskPercent: 86, RegistryCopyFault: "x"}), false},
		{"a backup is retried", ofVolume("backup", "fails: at 10:00"), ofVolume("backup", "fails: at 11:00"), true},
		{"another restore", ofVolume("failed restore", "at 10:00"), ofVolume("failed restore", "at 11:00"), false},
		{"a warning becomes a failure", Problem{Subject: "a"}, Problem{Subject: "a", Bad: true}, false},
		{"problems are not known", Problem{Subject: "a"}, Problem{Subject: "a", Unknown: true}, false},
	} {
		intended := monitorcalls.Acknowledgements{ByID: map[monitorcalls.AcknowledgementID]monitorcalls.Acknowledgement{}}
		intended.ByID[row.was.Marked(intended).ID] = monitorcalls.Acknowledgement{Bad: row.was.Bad}
		if isHidden := row.is.Marked(intended).Acknowledged != nil; isHidden != row.isHidden {
			t.Errorf("%s: hidden is %v", row.name, isHidden)
		}
	}
}

func TestConsequenceOfAnAcknowledgedProblemCounts(t *testing.T) {
	all := []Problem{{Subject: "m1", Acknowledged: &monitorcalls.Acknowledgement{}}, {Subject: "db", Cause: "m1"}}
	if got := Verdict(Groups(all, 5)); got != "1 problem needs attention" {
		t.Error(got)
	}
}

func TestRewordedProblemKeepsItsPreviousSubject(t *testing.T) {
	for text, want := range map[string]string{
		"new access rules and passwords don't reach m2":            "new guards and passwords don't reach m2",
		"the range 10.48.0.0/20 has no subnet for another machine": "the range has no slice for another machine",
		"the range 10.48.0.0/20 has no space for another network":  "the range has no room for another network",
		"machine m2 reports a subnet that it was not given":        "machine m2 reports a slice that it was not given",
		"but the cluster store has no such network":                "but the registry has no such network",
	} {
		if got := withPreviousSubject(Problem{What: text}, "x", "kind").previousSubject; got != "x "+want {
			t.Errorf("got %q, want %q", got, "x "+want)
		}
	}
}

func TestAcknowledgementOfARouteIsCarriedOver(t *testing.T) {
	intended := monitorcalls.Acknowledgements{
		ByID: map[monitorcalls.AcknowledgementID]monitorcalls.Acknowledgement{"0123456789ab": {Who: "ann"}},
		CarriedOver: map[monitorcalls.AcknowledgementID]monitorcalls.AcknowledgementID{
			monitorcalls.NewAcknowledgementID("route shop.test certificate"): "0123456789ab",
		},
	}
	ofRoute := func(host string, isBad bool) Problem {
		p := Problem{Code: CodeRouteCertificate, What: "certificate: 3 attempts have failed", Bad: isBad}
		return withPreviousSubject(p, "route "+host, "a kind of 0.6").Marked(intended)
	}
	if p := ofRoute("shop.test", false); p.Acknowledged == nil || p.ID != "0123456789ab" {
		t.Errorf("the same problem: %+v", p)
	}
	for _, p := range []Problem{ofRoute("blog.test", false), ofRoute("shop.test", true)} {
		if p.Acknowledged != nil {
			t.Errorf("another problem, or a worse one: %+v", p)
		}
	}
}
