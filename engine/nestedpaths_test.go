package engine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/engine/placement"
	"github.com/clusterd/clusterd/registry"
)

func TestNestedPathsAndFollowersShareAMachine(t *testing.T) {
	const (
		outer  = "unit all.service launched HostPath=/srv/m\n"
		inner  = "unit tv.service launched HostPath=/srv/m/a/b\n"
		nobody = "has m1\nhas m2\nhas m3\n"
		onM2   = nobody + "has m2 /srv/m\n"
		db     = "unit db.service launched\n"
	)
	for _, c := range []struct {
		name  string
		steps []string
		want  string
	}{
		{"a new path inside a used one", []string{outer, onM2, inner, onM2}, "m2/all | m2/tv"},
		{"both at once", []string{outer + inner, onM2}, "m2/all | m2/tv"},
		{"the inner one is decided first", []string{outer + "unit a.service launched HostPath=/srv/m/a", onM2}, "m2/a | m2/all"},
		{"both are new", []string{outer + "unit tv.service launched HostPath=/srv/m/a MachineID=m3", nobody}, "m3/all | m3/tv"},
		{"an empty directory elsewhere", []string{outer, onM2, inner, onM2 + "has m1 /srv/m/a/b:empty"}, "m2/all | m2/tv"},
		{"content elsewhere", []string{outer, onM2, inner, onM2 + "has m3 /srv/m /srv/m/a/b"}, "m2/all | m3/tv"},
		{"a path above a used one, which all have", []string{inner, nobody + "has m3 /srv/m/a/b", outer, "has m1 /srv/m\nhas m2 /srv/m\nhas m3 /srv/m /srv/m/a/b"}, "m3/all | m3/tv"},
		{"a name that only begins alike", []string{outer, onM2, "unit tv.service launched HostPath=/srv/mm", onM2}, "m1/tv | m2/all"},
		{"it waits for the machine", []string{outer, onM2, "dies m2\n" + inner, "has m1\nhas m3"}, "m2/all | …its data (/srv/m/a/b) is on m2…"},
		{"an operator chooses another", []string{outer, onM2, "unit tv.service launched HostPath=/srv/m/a/b MachineID=m3", onM2}, "m2/all | m3/tv"},
		{"a unit that has used its path elsewhere", []string{outer, onM2, "volume m3 /srv/m/a/b tv.service\n" + inner, onM2}, "m2/all | m3/tv"},
		{"two that have, at once", []string{"volume m2 /srv/m all.service\nvolume m3 /srv/m/a/b tv.service\n" + outer + inner, nobody}, "m2/all | m3/tv"},
		{"a unit goes to its follower's device", []string{db + "unit hub.service launched Device=/dev/x MachineOf=db.service", nobody + "has m3 /dev/x"}, "m3/db | m3/hub"},
		{"and to its path", []string{db + "unit hub.service launched HostPath=/srv/m MachineOf=db.service", onM2}, "m2/db | m2/hub"},
		{"but runs without it", []string{db + "unit hub.service launched Device=/dev/x MachineOf=db.service", nobody}, "m1/db | …"},
		{"and goes to its volume", []string{"volume m3 conf hub.service\n" + db + "unit hub.service launched Volume=conf MachineOf=db.service"}, "m3/db | m3/hub"},
		{"a volume away from the path", []string{"volume m3 conf tv.service\nunit tv.service launched Volume=conf HostPath=/srv/m", onM2}, "…clusterctl volume move conf m2"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, threeProbing)
			settled(w, c.steps...)
			if got := w.places(); !matchesGaps(got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestSimulationWithAnswers(t *testing.T) {
	w := newWorld(t, threeProbing)
	x := settled(w, "")
	would, err := Prospective("tv.service", []byte("[Service]\nExecStart=/bin/true\n[X-Cluster]\nHostPath=/srv/a\n"), 0)
	must(t, err)
	type found = map[string]map[registry.MachineID]registry.Finding
	for _, c := range []struct {
		found found
		want  string
	}{
		{found{"/srv/a": {"m2": registry.FindingEmpty, "m3": registry.FindingPresent}}, "[] [m3]"},
		{found{"/srv/a": {"m2": registry.FindingUnknown}}, "m2 may have"},
		{nil, "[] [m1]"}, // no answer is left over
	} {
		if got := fmt.Sprint(x.Cluster.Simulate(placement.Scenario{Add: []placement.Unit{would}, Found: c.found})); !strings.Contains(got, c.want) {
			t.Errorf("with %v: got %s, want %s", c.found, got, c.want)
		}
	}
	if got := w.carryOut(x.decided(start.Add(time.Hour))); got != "" {
		t.Errorf("after the simulations: %s", got)
	}
}
