package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

// fakePast has one sample of each of its units, which shows what was asked: its span is the time
// that the caller may see, and its memory the machine's share of the answer.
type fakePast []unit.Name

func (f fakePast) Past(q monitorcalls.UsageQuery) (past monitorcalls.UsageHistory) {
	for _, name := range f {
		age, owned := q.Owned[name]
		if len(q.Owned) == 0 {
			age, owned = q.Since, true
		}
		if owned && (len(q.Globs) == 0 || slices.Contains(q.Globs, string(name))) {
			past.Series = append(past.Series, monitorcalls.UsageSeries{Unit: name, Samples: []monitorcalls.UsageSample{{Span: age, Memory: uint64(q.SamplesTotal)}}})
		}
	}
	return past
}

func (r *rig) past(client *api.Client, call rpc.Call[api.None, monitorcalls.UsageHistory]) string {
	r.t.Helper()
	past, err := rpc.Do(r.ctx, client, call, api.None{})
	must(r.t, err)
	var lines []string
	for _, s := range past.Series {
		lines = append(lines, fmt.Sprint(s.Unit, " ", s.Hostname, " ", s.Samples[0].Span.Round(time.Hour).Hours(), "h ", s.Samples[0].Memory))
	}
	return strings.Join(append(lines, past.Missing...), "; ")
}

func TestPastIsThatOfAllMachines(t *testing.T) {
	r := newRig(t)
	r.server.Past = fakePast{"web.service", "db.service"}
	r.reconfigure()
	r.withB()
	r.machine(registry.MachineID(strings.Repeat("d", 32)), "delta", "127.0.0.1:1")

	got := r.past(r.as(pki.Viewer, "vera"), rpc.With(rpc.With(monitorcalls.UsageHistoryCall, "since", "2h"), "name",
		"web.service"))
	for _, want := range []string{"web.service alpha 2h 33333; web.service beta 2h 33333; machine ", "machine delta: "} {
		if !strings.Contains(got, want) || strings.Contains(got, "db.service") {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
	for _, bad := range [][2]string{{"since", "25h"}, {"since", "-1h"}, {"since", "soon"}, {"samples", "0"}, {"name", "[a"}} {
		if _, err := rpc.Do(r.ctx, r.client, rpc.With(monitorcalls.UsageHistoryCall, bad[0], bad[1]),
			api.None{}); api.ExitCode(err) != api.ExitUsage {
			t.Errorf("%s: %v", bad, err)
		}
	}
}

func TestDeployerSeesThePastOfItsUnitsSinceTheirSubmission(t *testing.T) {
	r := twoSets(t)
	r.clock.move(2 * time.Hour)
	ci := r.dial("https://"+r.tcp, r.deployerCredentials("shop").ClientTLS())
	if got := r.past(ci, monitorcalls.UsageHistoryCall); !strings.HasPrefix(got, string(ownUnit)+" alpha 2h ") ||
		strings.Contains(got, planted) {
		t.Errorf("all units: %s", got)
	}
	if got := r.past(ci, rpc.With(monitorcalls.UsageHistoryCall, "name", string(otherUnit))); got != "" {
		t.Errorf("a unit of another set: %s", got)
	}
}

func TestUsageOfChosenMachinesWithoutUnits(t *testing.T) {
	r := newRig(t)
	r.withB()
	r.machine(machineC, "gamma", "127.0.0.1:1")
	r.alive(machineC)
	all, err := api.UsageCall.With("units", "no").With("machine", string(machineA), string(machineB)).Do(r.ctx, r.client, api.None{})
	if err != nil || len(all) != 2 || slices.ContainsFunc(all, func(u api.Usage) bool { return u.CPUs != 2 || u.Units != nil }) {
		t.Errorf("%+v, %v", all, err)
	}
	if _, err := api.UsageCall.With("machine", "nobody").Do(r.ctx, r.client, api.None{}); api.IDOf(err) != api.NoSuchMachine {
		t.Errorf("an unknown machine: %v", err)
	}
	if _, err := api.UsageCall.With("units", "few").Do(r.ctx, r.client, api.None{}); api.ExitCode(err) != api.ExitUsage {
		t.Errorf("units=few: %v", err)
	}
}

func TestMetricsNameEachUnit(t *testing.T) {
	r := newRig(t)
	r.mustSubmit(web, api.TargetLaunched, "web.service", "waits.service")
	r.put(registry.PendingKey("waits.service"), &registry.Pending{Text: "no machine fits"})
	r.put(registry.ObservedKey(machineA, "web.service"), &registry.Observed{Load: "loaded", Active: "failed", Restarts: 3, Incarnation: "boot-" + string(machineA)})
	_, err := r.client.Usage(r.ctx) // the copy is then up to date
	must(t, err)
	status, got := answerTo(t, httpClient(t, r.credentials(pki.Viewer, "vera").ClientTLS()), api.Spec(monitorcalls.MetricsCall), "https://"+r.tcp+"/metrics/units", nil)
	on := `machine_id="` + string(machineA) + `",`
	for _, want := range []string{
		`clusterd_unit_state{machine="alpha",` + on + `state="failed",unit="web.service"} 1`,
		`clusterd_unit_state{machine="",machine_id="",state="pending",unit="waits.service"} 1`,
		`clusterd_unit_automatic_restarts_total{machine="alpha",` + on + `unit="web.service"} 3`,
		on + `unit="onA.service"} 1`,
	} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in: %d\n%s", want, status, got)
		}
	}
}

func TestPastInALargeClusterAsksOnlyTheUnitsMachines(t *testing.T) {
	r := newRig(t)
	r.server.Past = fakePast{"web.service"}
	r.reconfigure()
	r.withB() // it has a past of the unit too
	r.mustSubmit(web, api.TargetLaunched, "web.service", "all.service")
	r.observe(machineA, "web.service", "active", "running")
	for i := range 1200 {
		m := registry.MachineID(fmt.Sprintf("%032x", i))
		r.machine(m, fmt.Sprint("m", i), "")
		r.alive(m)
		r.observe(m, "all.service", "active", "running")
	}
	want := "web.service alpha 24h 100000; machines that the units have left are not asked in a cluster of more than 100 machines"
	if got := r.past(r.client, rpc.With(monitorcalls.UsageHistoryCall, "name", "web.service")); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
	got := r.past(r.client, rpc.With(monitorcalls.UsageHistoryCall, "name", "all.service"))
	if !strings.Contains(got, "only 1000 of the units' 1200 machines are asked") || !strings.HasSuffix(got, "and 980 more") {
		t.Errorf("a unit on all machines: %s", got)
	}
}
