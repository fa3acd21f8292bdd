package compose

import (
	"flag"
	"fmt"
	"hash/crc32"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/oracle"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// sampleCorpus keeps the measurement working between runs on the files of strangers.
const sampleCorpus = "functional/testdata/corpus/list.txt"

var (
	recordDocker  = flag.Bool("record-docker", false, "make TestDockerReports rewrite docker's reports")
	corpusList    = flag.String("corpus", sampleCorpus, "for TestComposeCorpus: a file that lists compose files beside it, as REPOSITORY/PATH")
	corpusReports = flag.String("corpus-reports", "", "the directory for its reports; a project whose report is there does not run again")
)

// TestDockerReports checks the recorded reports against docker itself.
func TestDockerReports(t *testing.T) {
	cluster.TakeTurn(t)
	projects := oracleProjects(t)
	results := underDocker(t, "dockerd", projects)
	for _, p := range projects {
		now := results[p.Name]
		if slices.ContainsFunc(oracle.Steps, now.History.Failed) {
			t.Errorf("docker can't run %s:\n%s", p.Name, now.Output)
		} else if *recordDocker {
			writeReport(t, dockerReport(p), now.History.String())
		} else {
			for _, d := range oracle.Compare(p, readHistory(t, dockerReport(p)), now, oracle.Steps...) {
				t.Errorf("%s after %s: %s is %q, but %q is recorded; see make test-all TESTS=TestDockerReports ARGS=-record-docker", p.Name, d.Step, d.Key, d.Here, d.Docker)
			}
		}
	}
}

func underDocker(t *testing.T, labName string, projects []*oracle.Project) map[string]*oracle.Result {
	needs.Program(t, "iptables", "iptables")
	programs := filepath.Dir(needs.Built(t, "bin/docker/docker-compose", "bin/docker/docker-compose"))
	batch := oracleBatch(t, lab.Options{Name: labName, Machines: 1, Bare: true}, projects)
	batch.Quiet, batch.Timeout = 2*time.Minute, 10*time.Minute // a report that comes too early would be kept
	results, err := oracle.Docker(t.Context(), batch, programs)
	if err != nil {
		t.Fatal(err)
	}
	return results
}

func writeReport(t *testing.T, file, text string) {
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// corpus is the compose files of strangers.
type corpus struct {
	projects []*oracle.Project
	leftOut  map[string][]string // files by reason
}

// TestComposeCorpus measures how many files of strangers behave as under docker.
//
// Each file runs with docker on one machine, and with clusterctl compose on three. A probe replaces
// every image, build, command, hook and health check. A difference counts as named if one line of the
// plan has its subject and its service, or the path, network or Swarm default that it comes from.
//
// Projects share a lab, so a published port that is taken gets another number. External networks and
// volumes and Swarm's labels are provided; dns, logging and platform are replaced. The ingress is off.
//
//	mkdir -p bin/corpus
//	make test-all TESTS=TestComposeCorpus ARGS="-corpus $PWD/files/list.txt -corpus-reports $PWD/bin/corpus"
//
// The list names compose files beside it, as REPOSITORY/PATH. A file whose report is in bin/corpus does
// not run again. Remove *.cluster there after a change of clusterd, and all reports after a change of
// the probe.
func TestComposeCorpus(t *testing.T) {
	t.Parallel()
	if *corpusReports == "" {
		*corpusReports = t.TempDir()
	}
	c := readCorpus(t)
	c.runMissing(t, "docker", underDocker)
	docker := map[string]oracle.History{}
	c.projects = slices.DeleteFunc(c.projects, func(p *oracle.Project) bool {
		docker[p.Name] = readHistory(t, corpusReport(p, "docker"))
		fails := slices.ContainsFunc(oracle.Steps, docker[p.Name].Failed)
		if fails {
			c.leaveOut("docker can't run it", p.Name+" "+p.File)
		}
		return fails
	})
	c.runMissing(t, "cluster", func(t *testing.T, labName string, projects []*oracle.Project) map[string]*oracle.Result {
		batch := oracleBatch(t, lab.Options{Name: labName, Machines: 3}, projects)
		results, err := oracle.Cluster(t.Context(), batch, docker)
		if err != nil {
			t.Fatal(err)
		}
		return results
	})
	for _, reason := range slices.Sorted(maps.Keys(c.leftOut)) {
		t.Logf("%d left out, since %s:\n%s", len(c.leftOut[reason]), reason, strings.Join(c.leftOut[reason], "\n"))
	}
	c.judge(t, docker)
}

func readCorpus(t *testing.T) *corpus {
	list, err := os.ReadFile(*corpusList)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := filepath.Abs(filepath.Dir(*corpusList))
	if err != nil {
		t.Fatal(err)
	}
	c := &corpus{leftOut: map[string][]string{}}
	for line := range strings.Lines(string(list)) {
		listed, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
		repository, file, _ := strings.Cut(listed, "/")
		p, err := oracle.Foreign(t.Context(), fmt.Sprintf("p%08x", crc32.ChecksumIEEE([]byte(listed))),
			filepath.Join(dir, repository), file)
		if err != nil {
			reason, detail, _ := strings.Cut(err.Error(), ": ")
			c.leaveOut(reason, listed+" "+detail)
		} else if !hasCorpusReport(p, "cluster") && !isAcceptedOffline(t, p) {
			c.leaveOut("clusterctl refuses it", listed)
		} else {
			c.projects = append(c.projects, p)
		}
	}
	return c
}

func isAcceptedOffline(t *testing.T, p *oracle.Project) bool {
	verify := exec.CommandContext(t.Context(), needs.Built(t, filepath.Join(cluster.Bin, "clusterctl"), "build"), "verify", "--offline", filepath.Base(p.File))
	verify.Dir = filepath.Join(p.Root, filepath.Dir(p.File))
	verify.Env = []string{"HOME=/root", "USER=root", "PWD=" + verify.Dir}
	return verify.Run() == nil
}

func (c *corpus) leaveOut(reason, file string) { c.leftOut[reason] = append(c.leftOut[reason], file) }

func corpusReport(p *oracle.Project, kind string) string {
	return filepath.Join(*corpusReports, p.Name+"."+kind)
}

func hasCorpusReport(p *oracle.Project, side string) bool {
	_, err := os.Stat(corpusReport(p, side))
	return err == nil
}

// runMissing runs the projects that have no report of one side.
func (c *corpus) runMissing(t *testing.T, side string, run func(*testing.T, string, []*oracle.Project) map[string]*oracle.Result) {
	missing := slices.DeleteFunc(slices.Clone(c.projects), func(p *oracle.Project) bool { return hasCorpusReport(p, side) })
	t.Run(side, func(t *testing.T) {
		for i, batch := range oracle.Batches(missing, 70) {
			t.Run(fmt.Sprintf("%d-with-%d", i, len(batch)), func(t *testing.T) {
				cluster.TakeTurn(t)
				results := run(t, fmt.Sprint("c", side, i), batch)
				for _, p := range batch {
					writeReport(t, corpusReport(p, side+"-plan"), results[p.Name].Plan)
					writeReport(t, corpusReport(p, side+"-output"), results[p.Name].Output)
					writeReport(t, corpusReport(p, side), results[p.Name].History.String())
				}
			})
		}
	})
}

func (c *corpus) judge(t *testing.T, docker map[string]oracle.History) {
	count := map[oracle.Verdict]int{}
	for _, p := range c.projects {
		plan, err := os.ReadFile(corpusReport(p, "cluster-plan"))
		if err != nil {
			t.Error(err)
			continue
		}
		here := &oracle.Result{History: readHistory(t, corpusReport(p, "cluster")), Plan: string(plan)}
		differences := oracle.Compare(p, docker[p.Name], here, oracle.Steps...)
		count[oracle.Worst(differences)]++
		text := fmt.Sprintln(filepath.Join(p.Root, p.File))
		for _, d := range differences {
			text += fmt.Sprintf("%s\t%s\n", d, d.Reason)
		}
		writeReport(t, corpusReport(p, "differences"), text)
	}
	explained := count[oracle.InTable] + count[oracle.Named]
	if explained == 0 {
		t.Errorf("none of %d files behaves as under docker", len(c.projects))
	}
	share := func(n int) string { return fmt.Sprintf("%d (%.1f %%)", n, 100*float64(n)/float64(len(c.projects))) }
	t.Logf("of %d files, %s have no difference that the plan does not name, and %s none beyond the table; see %s/*.differences",
		len(c.projects), share(explained), share(count[oracle.InTable]), *corpusReports)
}
