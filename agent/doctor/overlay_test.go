package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/network/overlay/tunnelprobe"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/network/overlay"
)

func TestTunnelFindings(t *testing.T) {
	var many []overlay.Path
	for i := range 8 {
		many = append(many, overlay.Path{Problem: fmt.Sprint("m", i), Fix: "open"})
	}
	for _, c := range []struct {
		name     string
		problems []string
		paths    []overlay.Path
		want     string
	}{
		{"a working tunnel is not mentioned", nil, []overlay.Path{{RoundTrip: 1}}, ""},
		{"a path that works comes last", nil, []overlay.Path{{RoundTrip: 1, Problem: "MTU", Fix: "lower"}, {Problem: "blocked", Fix: "open"}}, "bad blocked: open, doubt MTU: lower"},
		{"the service's problem is named once", []string{"stopped; start"}, []overlay.Path{{Problem: "stopped", Fix: "start"}}, "bad stopped: start"},
		{"many are counted", nil, many, "bad m0: open, bad m1: open, bad m2: open, bad m3: open, bad m4: open, doubt 3 more problems: see clusterctl network check NETWORK"},
	} {
		var got []string
		for _, f := range tunnelFindings(c.problems, c.paths) {
			got = append(got, fmt.Sprintf("%s %s: %s", f.Grade, f.Is, f.Fix))
		}
		if got := strings.Join(got, ", "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestAStartingTunnelIsNotBlocked(t *testing.T) {
	keys := map[registry.MachineID]string{"new": "n", "old": "o"}
	for path, starting := range map[overlay.Path]int{
		{To: "new", Problem: "blocked"}:           1,
		{To: "old", Problem: "blocked"}:           0,
		{To: "new", RoundTrip: 1}:                 0,
		{To: "new", RoundTrip: 1, Problem: "MTU"}: 0,
	} {
		settled, found := cutStarting([]overlay.Path{path}, keys, tunnelprobe.Status{Starting: []string{"n"}})
		if len(settled) != 1-starting || strings.Count(fmt.Sprint(found), "doubt") != starting {
			t.Errorf("%+v: got %v and %v", path, settled, found)
		}
	}
}
