package compose

import (
	"os"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/oracle"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestComposeBehavesAsUnderDocker compares our projects with docker's recorded reports.
func TestComposeBehavesAsUnderDocker(t *testing.T) {
	cluster.TakeTurn(t)
	projects, docker := oracleProjects(t), map[string]oracle.History{}
	for _, p := range projects {
		docker[p.Name] = readHistory(t, dockerReport(p))
	}
	options := lab.Options{Name: "oracle", Machines: 3}
	options.Machine.DiskBytes = 16 << 30 // a pool takes no share of the host's disk
	results, err := oracle.Cluster(t.Context(), oracleBatch(t, options, projects), docker)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, p := range projects {
		here := results[p.Name]
		differences := oracle.Compare(p, docker[p.Name], here, oracle.Steps...)
		for _, d := range differences {
			seen[d.Reason] = true
			if d.Verdict != oracle.InTable {
				t.Log(p.Name, d, d.Reason)
			}
		}
		if oracle.Worst(differences) == oracle.Unnamed {
			t.Errorf("%s differs in ways that its plan does not name:\n%s%s", p.Name, here.Plan, here.Output)
		}
	}
	for _, row := range oracle.Intended {
		if !seen[row.Subject] {
			t.Errorf("no project differs in %q; remove the row from the table, or add a project", row.Subject)
		}
	}
}

func oracleProjects(t *testing.T) []*oracle.Project {
	projects, err := oracle.Own(t.Context(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return projects
}

func oracleBatch(t *testing.T, o lab.Options, projects []*oracle.Project) oracle.Batch {
	probe := needs.Built(t, "bin/helpers/oracleprobe", "lab-helpers")
	return oracle.Batch{Lab: cluster.Boot(t, o).Lab, Probe: probe, Projects: projects, Quiet: cluster.Soon, Timeout: 3 * time.Minute, Log: func(line string) { t.Log(line) }}
}

func dockerReport(p *oracle.Project) string {
	return "functional/harness/oracle/testdata/" + p.Name + ".docker"
}

func readHistory(t *testing.T, file string) oracle.History {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	history, err := oracle.ParseHistory(string(text))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return history
}
