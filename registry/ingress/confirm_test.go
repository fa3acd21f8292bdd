package ingress

import (
	"encoding/json"
	"net/netip"
	"testing"
)

func TestGuardSum(t *testing.T) {
	table := func() *Table {
		return &Table{Hosts: []Host{
			{Name: "*.x.test", Routes: []Route{{Path: "/", Guards: "password=a", Passwords: "ann"}, {Path: "/open"}}},
			{Name: "a.x.test", Routes: []Route{{Path: "/"}}},
			{Name: "y.test", Routes: []Route{{Path: "/"}}},
		}}
	}
	for _, c := range []struct {
		name    string
		change  func(*Table)
		differs bool
	}{
		{"a revision", func(t *Table) { t.Revision++ }, false},
		{"an instance", func(t *Table) { t.Hosts[0].Routes[0].Instances = []Instance{{}} }, false},
		{"a public host", func(t *Table) { t.Hosts = t.Hosts[:2] }, false},
		{"the hashes, which stay secret", func(t *Table) { t.Hosts[0].Routes[0].Passwords = "bob" }, false},
		{"a new secret", func(t *Table) { t.Hosts[0].Routes[0].PasswordsUnixMs++ }, true},
		{"a refusal", func(t *Table) { t.Hosts[0].Routes[0].Refused = "why" }, true},
		{"a new guard", func(t *Table) { t.Hosts[2].Routes[0].Guards = "allow=none" }, true},
		{"an excepted path", func(t *Table) { t.Hosts[0].Routes = t.Hosts[0].Routes[:1] }, true},
		{"an excepted host", func(t *Table) { t.Hosts = t.Hosts[:1] }, true},
		{"a trusted proxy", func(t *Table) { t.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("::1/128")} }, true},
	} {
		sent, received := table(), &Table{}
		c.change(sent)
		text, _ := json.Marshal(sent)
		if err := json.Unmarshal(text, received); err != nil || received.AccessRuleSum() != sent.AccessRuleSum() {
			t.Errorf("%s: the proxy has another sum: %v", c.name, err)
		}
		if differs := sent.AccessRuleSum() != table().AccessRuleSum(); differs != c.differs {
			t.Errorf("%s: the sum differs: %v", c.name, differs)
		}
	}
	if sum := (&Table{Hosts: table().Hosts[1:]}).AccessRuleSum(); sum != "" {
		t.Errorf("without guards, the sum is %s", sum)
	}
}

func TestConfirms(t *testing.T) {
	for _, c := range []struct {
		status Status
		want   bool
	}{
		{Status{Guards: "new"}, true},
		{Status{Guards: "new", Unsaved: "no space left"}, true},
		{Status{Guards: "new", SavedIsStale: true}, false},
		{Status{Guards: "old"}, false},
		{Status{}, false},
	} {
		if c.status.Confirms("new") != c.want {
			t.Errorf("%+v: want %v", c.status, c.want)
		}
	}
}

func TestGuardSumCoversConfirmedWrites(t *testing.T) {
	sum := func(confirm bool, datasets ...Dataset) AccessRuleSum {
		return (&Table{Hosts: []Host{{Name: "x.test", Routes: []Route{{Path: "/", Confirm: confirm, Datasets: datasets}}}}}).AccessRuleSum()
	}
	rows := Dataset{Name: "rows"}
	if sum(true) == sum(false) || sum(true, rows) == sum(true, rows, Dataset{Name: "files"}) {
		t.Error("a proxy can miss confirm=, or a new dataset, unnoticed")
	}
	if sum(true, rows) != sum(true, Dataset{Name: "rows", Primary: "m2", Stretch: 2}) {
		t.Error("a new holder changes the sum")
	}
}

func TestGuardSumCoversAlways(t *testing.T) {
	sum := func(always, get bool) AccessRuleSum {
		r := Route{Path: "/", Confirm: true, ConfirmAlways: always, ConfirmGet: get}
		return (&Table{Hosts: []Host{{Name: "x.test", Routes: []Route{r}}}}).AccessRuleSum()
	}
	if sum(true, false) == sum(false, false) || sum(true, true) == sum(true, false) {
		t.Error("a proxy can miss confirm=always or confirm-get= unnoticed")
	}
}
