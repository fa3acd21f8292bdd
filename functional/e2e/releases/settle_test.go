package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

// tieredProject has three levels. Each program logs its version, and exits after its lifetime.
func tieredProject(version int, lifetimes map[string]int) string {
	text := "services:\n"
	for _, s := range []struct{ name, more string }{
		{"db", ""},
		{"cache", ""},
		{"api", "depends_on: {db: {condition: service_healthy}, cache: {condition: service_healthy}}"},
		{"worker", "depends_on: {db: {condition: service_healthy}}"},
		{"web", "depends_on: {api: {condition: service_healthy}}\n    deploy: {replicas: 3}"},
	} {
		life, restart := "infinity", "always"
		if seconds, dies := lifetimes[s.name]; dies {
			life, restart = strconv.Itoa(seconds), "no" // so it gets no retries
		}
		text += fmt.Sprintf(`  %s:
    image: busybox
    command: sh -c 'echo runs %[1]s version %d; sleep %s; exit 1'
    stop_signal: SIGKILL
    restart: %q
    healthcheck: {test: [CMD, "true"], interval: 2s}
    %s
`, s.name, version, life, restart, s.more)
	}
	return text
}

// startsOf returns when the copies of a service began a version, in their order.
func startsOf(c *cluster.Cluster, service string, version int) (times []time.Time) {
	line := regexp.MustCompile(fmt.Sprintf(`(?m)^(\d+)\.(\d{6}) .*: runs %s version %d$`, service, version))
	for _, m := range []string{"m1", "m2", "m3"} {
		for _, found := range line.FindAllStringSubmatch(c.Must(m, "journalctl", "-o", "short-unix"), -1) {
			micros, _ := strconv.ParseInt(found[1]+found[2], 10, 64)
			times = append(times, time.UnixMicro(micros))
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

func TestVersionSettlesOnce(t *testing.T) {
	cluster.TakeTurn(t)
	const settle = 10 * time.Second
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "settle", Machines: 3}))
	dir, version := t.TempDir(), 0
	apply := func(t *testing.T, lifetimes map[string]int, want int) string {
		t.Helper()
		version++
		if err := os.WriteFile(filepath.Join(dir, "compose.yaml"), []byte("name: tiers\n"+tieredProject(version, lifetimes)), 0o644); err != nil {
			t.Fatal(err)
		}
		code, out := console.Shell(c, dir, "clusterctl apply -y .")
		if code != want {
			t.Fatalf("lifetimes %v: exit code %d, want %d:\n%s", lifetimes, code, want, out)
		}
		return out
	}
	apply(t, nil, 0)

	began := time.Now()
	out := apply(t, nil, 0)
	ended := time.Now()
	web := startsOf(c, "web", version)
	if len(web) != 3 || strings.Count(out, "all units serve the new version") != 1 {
		t.Fatalf("web started %d times, and apply said:\n%s", len(web), out)
	}
	t.Logf("web runs after %v, %v and %v; complete after %v", web[0].Sub(began), web[1].Sub(began), web[2].Sub(began), ended.Sub(began))
	if web[1].Sub(web[0]) < settle || ended.Sub(web[2]) < settle {
		t.Error("the first or the last replica was not watched for the full time")
	}
	if web[2].Sub(web[1]) >= settle || web[0].Sub(startsOf(c, "api", version)[0]) >= settle {
		t.Error("the settle times add up")
	}

	for _, lifetimes := range []map[string]int{{"web": 0}, {"web": 3}, {"web": 9}, {"db": 0}, {"db": 3}, {"db": 9}} {
		t.Run(fmt.Sprint(lifetimes), func(t *testing.T) {
			before := c.BecomeActive("tiers-web@*")
			runs := map[string]string{}
			for name, s := range before {
				runs[name] = c.Identity(s.Hostname, name)
			}
			out := apply(t, lifetimes, 9)
			untouched := 0
			for name, s := range before {
				if c.Identity(s.Hostname, name) == runs[name] {
					untouched++
				}
			}
			if untouched < 2 || strings.Contains(out, "all units serve") {
				t.Errorf("lifetimes %v: %d replicas of web ran throughout, want 2; apply said:\n%s", lifetimes, untouched, out)
			}
		})
	}
}
