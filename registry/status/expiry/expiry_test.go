package expiry

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry/api"
)

const day = 24 * time.Hour

func TestEnding(t *testing.T) {
	now := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	cert := func(lifetime, left time.Duration) api.Operator {
		return api.Operator{Name: "ada", Role: "viewer", Issued: now.Add(left - lifetime), Expires: now.Add(left)}
	}
	revoked := func(o api.Operator) api.Operator {
		o.State = api.OperatorRevoked
		return o
	}
	type list = []api.Operator
	const year = 365 * day
	for _, tt := range []struct {
		name string
		list list
		want string
	}{
		{"31 days before the end of a year", list{cert(year, 31*day)}, ""},
		{"30 days before", list{cert(year, 30*day)}, "expires on 2027-03-31 00:00 UTC"},
		{"long after the end", list{cert(year, -year)}, "expired on 2026-03-01 00:00 UTC"},
		{"renewed", list{cert(year, year), cert(year, day)}, ""},
		{"renewed, and the new one revoked", list{revoked(cert(year, year)), cert(year, day)}, "expires on 2027-03-02 00:00 UTC"},
		{"expired, and its successor revoked", list{revoked(cert(year, 300*day)), cert(year, -day)}, ""},
		{"revoked", list{revoked(cert(year, day))}, ""},
		{"only the name is revoked", list{revoked(api.Operator{Name: "ada"})}, ""},
		{"a short one beside a long one", list{cert(day, time.Hour), cert(year, 100*day)}, ""},
		{"a new one for a day", list{cert(day, day)}, ""},
		{"the last third of a day", list{cert(day, 8*time.Hour)}, "expires on 2027-03-01 08:00 UTC"},
		{"a month that has run out", list{cert(30*day, -time.Second)}, ""},
	} {
		var got []string
		for _, p := range Ending(tt.list, now) {
			got = append(got, p.End(now))
		}
		if strings.Join(got, "; ") != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestMachineWithoutTheFactIsNeverCalledExpired(t *testing.T) {
	for _, facts := range []map[string]string{nil, {Fact: "soon"}} {
		if m := OfMachine(facts); m.IsDue(time.Now()) || m.IsExpired(time.Now()) {
			t.Errorf("%v: %+v", facts, m)
		}
	}
}
