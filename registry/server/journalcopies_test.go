package server

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/agent/machine/journalcopy"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls"
	"github.com/clusterd/clusterd/registry/calls/monitorcalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit"
)

const fromCopy = "(lost or silent machines have only their last lines, from a copy: gamma) "

// keepers gives the machines A and B journals and stores, and returns B's address. C does not answer.
func (r *rig) keepers() (b string) {
	r.server.Journal, r.server.JournalCopies = newFakeJournal(machineA, "4 web four"), journalcopy.NewStore(r.t.TempDir())
	r.reconfigure()
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(r.ctx)
	r.t.Cleanup(func() { cancel(); running.Wait() })
	_, _, b = serve(r.t, ctx, &running, Config{Version: "test", Cluster: testCluster, Machine: machineB,
		Credentials: r.credentials(pki.Machine, string(machineB)), Journal: newFakeJournal(machineB), JournalCopies: journalcopy.NewStore(r.t.TempDir())})
	r.machine(machineB, "beta", b)
	r.alive(machineB)
	r.machine(machineC, "gamma", "")
	return b
}

// copyOfC sends entries of C to a keeper, each as "second text".
func (r *rig) copyOfC(keeper string, role pki.Role, stream monitorcalls.JournalStream, entries ...string) {
	r.t.Helper()
	var lines []string
	for _, e := range entries {
		second, text, _ := strings.Cut(e, " ")
		lines = append(lines, fmt.Sprintf(`{"__CURSOR":"t=%s","__REALTIME_TIMESTAMP":"%s000000","_SYSTEMD_UNIT":%q,"MESSAGE":%q}`, hexMicros(second), second, stream, text))
	}
	client := r.dial("https://"+keeper, r.credentials(role, string(machineC)).ClientTLS(pki.Machine, pki.Control))
	_, err := rpc.Do(r.ctx, client, monitorcalls.KeepJournalCall,
		monitorcalls.JournalBatch{Hostname: "gamma", Entries: map[monitorcalls.JournalStream][]string{stream: lines}})
	must(r.t, err)
}

func (r *rig) reads(what string, ask api.JournalRequest, want string) {
	r.t.Helper()
	if ask.Lines = cmp.Or(ask.Lines, -1); ask.Units == nil {
		ask.Units = []string{"web.service"}
	}
	if got := r.read(ask, 0); got != want {
		r.t.Errorf("%s:\ngot  %s\nwant %s", what, got, want)
	}
}

func (r *rig) removeC() {
	r.put(registry.RemovedKey(machineC), &registry.Removed{})
	r.put(registry.FormerKey(machineC), &registry.Removed{})
	r.write(registry.Op{Delete: registry.Single(registry.MachineKey(machineC))}, registry.Op{Delete: registry.Single(registry.AliveKey(machineC))})
}

func TestJournalOfALostMachine(t *testing.T) {
	type ask = api.JournalRequest
	r := newRig(t)
	b := r.keepers()
	r.mustSubmit(web, api.TargetLaunched, "web.service", "other.service")
	r.copyOfC(r.tcp, pki.Machine, "web.service", "1 one", "2 two")
	r.copyOfC(b, pki.Machine, "web.service", "2 two", "3 three", `5 "five"`)
	r.copyOfC(b, pki.Machine, "destroyed.service", "6 six")
	const five = `\"five\"`
	for _, state := range []struct {
		name  string
		begin func()
	}{{"without a lease", func() {}}, {"silent", func() { r.alive(machineC) }}, {"removed", r.removeC}} {
		state.begin()
		r.reads(state.name+", from two keepers", ask{}, fromCopy+"one two three four "+five)
		r.reads(state.name+", the last", ask{Lines: 3}, fromCopy+"three four "+five)
		r.reads(state.name+", a range", ask{Since: "@2.000000", Until: "@3.000000"}, fromCopy+"two three")
		r.reads(state.name+", a search", ask{Machines: []string{string(machineC)}, Grep: "^t"}, fromCopy+"two three")
		r.reads(state.name+", fields", ask{Machines: []string{string(machineC)}, Fields: [][]string{{"MESSAGE=one", `MESSAGE="five"`}, {"MESSAGE=two", "X=two"}}}, fromCopy+"one "+five)
		r.reads(state.name+", resumed", ask{After: map[registry.MachineID]string{machineC: "t=" + hexMicros("3")}}, fromCopy+"four "+five)
		r.reads(state.name+", a destroyed unit", ask{Units: []string{"destroyed.service"}}, fromCopy+"six")
		r.reads(state.name+", another machine", ask{Machines: []string{"alpha"}}, "four")
	}
	r.reads("a unit that the removed machine never had", ask{Units: []string{"other.service"}}, "")
	r.reads("a destroyed unit without a match", ask{Units: []string{"destroyed.service"}, Grep: "seven"}, "")
	r.control.journalBytes = 1
	r.reconfigure()
	r.reads("in two passes", ask{Lines: 4}, fromCopy+"two three four "+five)
}

func TestJournalOfALostMachineInALargeCluster(t *testing.T) {
	r := newRig(t)
	b := r.keepers()
	for i := range 120 {
		r.machine(registry.MachineID(fmt.Sprintf("%032x", i+1)), fmt.Sprint("m", i), "")
	}
	r.mustSubmit(web, api.TargetLaunched, "web.service")
	r.assign(machineC, "web.service", registry.Target_LAUNCHED)
	r.copyOfC(b, pki.Machine, "web.service", "1 one")
	r.reads("its unit", api.JournalRequest{}, fromCopy+"one")
}

func TestJournalEventsAreOnlyThoseOfControlMachines(t *testing.T) {
	r := newRig(t)
	b := r.keepers()
	events := api.JournalRequest{Units: []string{"clusterd.service"}, Control: true}
	r.put(registry.MemberKey(machineA), &registry.Member{Promoted: true})
	r.copyOfC(r.tcp, pki.Machine, monitorcalls.AuditStream, "1 ordinary")
	r.reads("of an ordinary machine", events, "")
	r.copyOfC(b, pki.Control, monitorcalls.AuditStream, "2 changed")
	r.copyOfC(b, pki.Control, monitorcalls.EventStream, "3 moved")
	r.copyOfC(b, pki.Control, monitorcalls.DaemonStream, "3 moved")
	r.reads("of the only control machine, after it was replaced", events, fromCopy+"changed moved")
	r.put(registry.MemberKey("dddd"), &registry.Member{Promoted: true})
	r.reads("from an ordinary keeper, with several control machines", events, "")
}

func TestJournalCopyForADeployer(t *testing.T) {
	r := newRig(t)
	b := r.keepers()
	r.applyTo("shop", ownUnit, ownText)
	r.applyTo("zebra", otherUnit, otherText)
	later := time.Now().Add(time.Minute).Unix()
	r.copyOfC(b, pki.Machine, monitorcalls.JournalStream(ownUnit), "1 zebra had the name before", fmt.Sprint(later, " own"))
	r.copyOfC(b, pki.Machine, monitorcalls.JournalStream(otherUnit), fmt.Sprint(later+1, " zebra"))
	r.client = r.deployer("shop")
	all := api.JournalRequest{Units: []string{"*"}, Lines: -1}
	if got := r.read(all, 0); got != "" {
		t.Errorf("where its unit is not loaded: %s", got)
	}
	r.assign(machineC, ownUnit, registry.Target_LAUNCHED)
	r.put(registry.ObservedKey(machineC, ownUnit), &registry.Observed{File: r.unit(ownUnit).File})
	if got := r.read(all, 0); !strings.HasSuffix(got, fromCopy+"own") {
		t.Errorf("where it is loaded: %s", got)
	}
}

func TestJournalReplicators(t *testing.T) {
	r := newRig(t)
	id := func(letter rune) registry.MachineID { return registry.MachineID(strings.Repeat(string(letter), 32)) }
	for _, m := range "bcdef" {
		if r.machine(id(m), string(m), ""); m != 'd' {
			r.alive(id(m))
		}
	}
	for _, c := range []struct {
		name, members string
		of            rune
		want          string
	}{
		{"the only control machine", "a", 'a', ""},
		{"one of several control machines", "acde", 'c', "ea"},
		{"an ordinary machine", "ace", 'f', "ace"},
	} {
		for _, m := range c.members {
			r.put(registry.MemberKey(id(m)), &registry.Member{Promoted: true})
			r.put(registry.MachineKey(id(m)), &registry.Machine{Gate: "set"})
		}
		r.list() // until the server's copy has these records
		named, err := rpc.Do(r.ctx, r.as(pki.Machine, string(id(c.of))), monitorcalls.LogHostsCall, api.None{})
		got := ""
		for _, k := range named.LogHosts {
			got += string(k.Machine[:1])
		}
		if err != nil || got != c.want {
			t.Errorf("%s: %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestAFenceIsLoggedForItsMachine(t *testing.T) {
	r := newRig(t)
	client := r.as(pki.Machine, string(machineB))
	must(t, rpc.Send(r.ctx, client, calls.ReportFenceCall,
		calls.Fence{Units: []unit.Name{"db.service"}, Cause: calls.FenceStalled, Duration: 74 * time.Second}))
	err := rpc.Send(r.ctx, client, calls.ReportFenceCall, calls.Fence{Units: []unit.Name{"web.service", "no name"}})
	for _, want := range []string{"unit=db.service machine=" + string(machineB), "stopped for 1m14s because clusterd", "event=fenced"} {
		if log := r.log.String(); strings.Count(log, want) != 1 || api.ExitCode(err) != api.ExitUsage {
			t.Errorf("want %q once, and the second report refused: %v\n%s", want, err, log)
		}
	}
}
