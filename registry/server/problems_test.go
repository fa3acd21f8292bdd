package server

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/status/attention"
	"github.com/clusterd/clusterd/unit"
)

// problemsOf lists the problems of units, as a viewer gets them and as notifications do.
func (r *rig) problemsOf() string {
	r.t.Helper()
	describe := func(report attention.Report, err error) string {
		must(r.t, err)
		var lines []string
		for _, p := range report.Problems {
			if p.Unit != "" || p.Unknown {
				lines = append(lines, strings.TrimSpace(fmt.Sprintln(p.Code, p.Severity, p.About, p.Cause)))
			}
		}
		return strings.Join(lines, "; ")
	}
	shown := describe(attention.Ask(r.ctx, r.as(pki.Viewer, "vera")))
	if sent := describe(r.server.Problems(r.ctx)); sent != shown {
		r.t.Errorf("status has %q, and notifications %q", shown, sent)
	}
	return shown
}

// launch puts a unit on machineA, with that machine's report.
func (r *rig) launch(name unit.Name, file string, o *registry.Observed) {
	hash := unit.HashOf([]byte(file))
	r.write(registry.Op{Key: registry.FileKey(hash), Value: []byte(file)})
	r.put(registry.UnitKey(name), &registry.Unit{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1})
	order := &registry.Assignment{File: string(hash), Target: registry.Target_LAUNCHED, Generation: 1}
	r.put(registry.AssignmentKey(machineA, name), order)
	o.Incarnation = "boot-" + string(machineA)
	r.put(registry.ObservedKey(machineA, name), o)
}

func TestOnlyAServiceIsStuckWhileItIsActivating(t *testing.T) {
	for kind, want := range map[string]string{"notify": "unit-stuck warning web", "oneshot": ""} {
		r := newRig(t)
		r.alive(machineA)
		since := r.server.Now().Add(-time.Hour).UnixMicro()
		o := &registry.Observed{Active: "activating", Sub: "start-pre", SinceUnixUs: since}
		r.launch("web.service", "[Service]\nExecStart=/bin/work\nType="+kind+"\n", o)
		if got := r.problemsOf(); got != want {
			t.Errorf("Type=%s: got %q, want %q", kind, got, want)
		}
	}
}

func TestOnlyAServiceThatShouldRunIsDead(t *testing.T) {
	const plain = "[Service]\nExecStart=/bin/work\n"
	const bound = "[Unit]\nBindsTo=other.service\n" + plain
	for _, row := range []struct {
		name, file string
		other      unit.Name // on the same machine
		state      string    // of the other unit; empty: it is being changed
		want       string
	}{
		{name: "a service has ended", file: plain, want: "unit-dead error web"},
		{name: "a job", file: plain + "Type=oneshot\n"},
		{name: "it may exit", file: plain + "[X-Cluster]\nMayExit=yes\n"},
		{name: "it has a condition", file: "[Unit]\nConditionHost=m9\n" + plain},
		{name: "its socket starts it again", file: plain, other: "web.socket", state: "active"},
		{name: "another socket doesn't", file: plain, other: "db.socket", state: "active", want: "unit-dead error web"},
		{name: "a sidekick was left behind", file: bound, other: "other.service", state: "active", want: "unit-dead error web"},
		{name: "its main unit is being changed", file: bound, other: "other.service"},
		{name: "its main unit has failed", file: bound, other: "other.service", state: "failed",
			want: "unit-failed error other; unit-dead error web unit other.service"},
	} {
		t.Run(row.name, func(t *testing.T) {
			r := newRig(t)
			r.alive(machineA)
			since := r.server.Now().Add(-time.Minute).UnixMicro()
			r.launch("web.service", row.file, &registry.Observed{Active: "inactive", Generation: 1, DeadSinceUnixUs: since})
			if row.other != "" {
				file := map[string]string{"service": plain, "socket": "[Socket]\nListenStream=8080\n"}[row.other.Type()]
				r.launch(row.other, file, &registry.Observed{Active: row.state, Generation: uint64(min(len(row.state), 1))})
			}
			if got := r.problemsOf(); got != row.want {
				t.Errorf("got %q, want %q", got, row.want)
			}
		})
	}
}
