package machinecmd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/agent/doctor"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// However large a cluster is, a machine tries the control machines and some others, and
// every machine is tried by some.
func TestMachinesTryAFewOthers(t *testing.T) {
	for _, count := range []int{1, 3, 500} {
		var all []api.Machine
		for i := range count {
			m := api.Machine{ID: registry.MachineID(fmt.Sprintf("%032x", i)), State: "alive", API: fmt.Sprintf("m%d:7421", i)}
			if i < 3 {
				m.Gate = fmt.Sprintf("m%d:7422", i)
			}
			all = append(all, m)
		}
		tried := map[string]int{}
		for _, m := range all {
			reach := toReach(m, all)
			if slices.Contains(reach, m.API) || len(reach) > 2*3+neighboursMost {
				t.Errorf("of %d, %s tries %d: %v", count, m.API, len(reach), reach)
			}
			for _, address := range reach {
				tried[address]++
			}
		}
		for i, m := range all {
			want := min(count-1, neighboursMost)
			if i < 3 {
				want = count - 1
			}
			if tried[m.API] < want || m.Gate != "" && tried[m.Gate] < want {
				t.Errorf("of %d, %s is tried by %d, want at least %d", count, m.API, tried[m.API], want)
			}
		}
	}
}

func TestOtherVersions(t *testing.T) {
	for _, tt := range []struct{ name, versions, want string }{
		{"no machines", "", ""},
		{"all the same", "v1 v1", "all: clusterd v1"},
		{"one is ahead", "v1 v2 v1", "m2: clusterd v2; machines: 2 with v1, 1 with v2"},
		{"no version is that of most", "v2 v1 v3", "m1: clusterd v2; machines: 1 with v1, 1 with v2, 1 with v3\n" +
			"m2: clusterd v1; machines: 1 with v1, 1 with v2, 1 with v3\n" +
			"m3: clusterd v3; machines: 1 with v1, 1 with v2, 1 with v3"},
	} {
		var machines []api.Machine
		for i, version := range strings.Fields(tt.versions) {
			machines = append(machines, api.Machine{Hostname: fmt.Sprintf("m%d", i+1), Software: version})
		}
		var lines []string
		for _, c := range otherVersions(machines) {
			lines = append(lines, c.Machine+": "+c.Is)
		}
		if got := strings.Join(lines, "\n"); got != tt.want {
			t.Errorf("%s: got\n%s\nwant\n%s", tt.name, got, tt.want)
		}
	}
}

func TestFindingsFitATerminal(t *testing.T) {
	var out strings.Builder
	found := []checkResult{{"m3", doctor.Finding{About: "network", Grade: doctor.Doubt, Is: "10.77.0.12:7422 doesn't answer: i/o timeout",
		Fix: "let machines reach each other at TCP 7421 to 7424 and UDP 7424"}}}
	if err := printCheckups((&cli.Program{Stdout: &out}), &output.TableFlags{Output: "table"}, found, false, 60); err != nil {
		t.Fatal(err)
	}
	const want = `MACHINE  GRADE  ABOUT    IS
m3       doubt  network  10.77.0.12:7422 doesn't answer: i/o
                         timeout
                         fix: let machines reach each other
                         at TCP 7421 to 7424 and UDP 7424
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", &out, want)
	}
}
