package bench

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/figures"
	"github.com/clusterd/clusterd/functional/harness/measurement"
)

// trial measures the rows of package figures that begin with its name.
type trial struct {
	name     string
	products []figures.Product
	run      func(*testbed)
}

// trialsOf returns a product's trials for some rows. Light ones come first, since heaps stay large
// after a heavy one. A power cut uses its lab up.
func trialsOf(p figures.Product, rows []figures.Row) []trial {
	var (
		own      = []figures.Product{figures.Build, figures.Release}
		clusters = append([]figures.Product{figures.Swarm}, own...)
		all      = append([]figures.Product{figures.Compose}, clusters...)
	)
	return slices.DeleteFunc([]trial{
		{"rest", all, (*testbed).atRest},
		{"version", own, (*testbed).printVersion},
		{"100", clusters, (*testbed).run100},
		{"deploy", all, (*testbed).firstDeployment},
		{"update-one", all, func(t *testbed) { t.updateServices("api") }},
		{"update-replicas", all, func(t *testbed) { t.updateServices("web") }},
		{"update-all", all, func(t *testbed) { t.updateServices(allBenchServices()...) }},
		{"start", own, func(t *testbed) { t.startNewFiles("plain", cluster.Sleeper("")) }},
		{"start-ready", own, func(t *testbed) { t.startNewFiles("ready", cluster.Reporter) }},
		{"300", clusters, (*testbed).end300},
		{"cut-follower", clusters, func(t *testbed) { t.cutPowerOf(t.follower) }},
		{"1000", own, (*testbed).start1000}, // in the new lab, for its RSS
		{"cut-leader", clusters, func(t *testbed) { t.cutPowerOf(func() string { return t.product.leaders()[0] }) }},
	}, func(t trial) bool {
		isWanted := slices.ContainsFunc(rows, func(r figures.Row) bool { return r.Trial() == t.name })
		return !isWanted || !slices.Contains(t.products, p)
	})
}

const (
	calmDown = 5 * time.Second // until the work that a change began has ended
	restFor  = 15 * time.Second
)

// shrunk applies -bench-shrink. It leaves something for each machine.
func shrunk[T int | time.Duration](n T) T { return max(n/T(*benchShrink), 3) }

func (t *testbed) atRest() {
	cluster.Pause(t.Cluster, shrunk(calmDown))
	before, begun := t.machinesCPU(), time.Now()
	cluster.Pause(t.Cluster, shrunk(restFor))
	t.record("cpu", 100*(t.machinesCPU()-before).Seconds()/time.Since(begun).Seconds())
	if _, isOwn := t.product.(clusterdProduct); isOwn {
		t.record("rss", measurement.Most(measurement.Idle(t.Cluster, comparedMachines, 0)).RSS)
	}
}

func (t *testbed) run100() {
	t.record("run", t.startContainers("hundred", shrunk(100)).Seconds())
	cluster.Pause(t.Cluster, shrunk(restFor)) // until the garbage of the start has been returned
	t.record("memory", t.overheadMiB())
}

func (t *testbed) end300() {
	t.record("run", t.startContainers("many", shrunk(300)).Seconds())
	cluster.Pause(t.Cluster, time.Second) // until the product has seen the last start
	t.record("end", t.removeWorkload().Seconds())
}

// startContainers returns how long it took until all ran.
func (t *testbed) startContainers(name string, count int) time.Duration {
	t.makeEmpty()
	start, remove := t.product.replicas(name, count)
	t.removal = remove
	begun, _ := t.timeCommand(start)
	return t.lastStart(name, count).Sub(begun)
}

func (t *testbed) firstDeployment() { t.recordDeployment(t.deployAnew()) }

func (t *testbed) updateServices(names ...string) {
	if t.deployed == nil {
		t.deployAnew()
	}
	t.recordDeployment(t.deployNext(names))
}

func (t *testbed) recordDeployment(run, complete time.Duration) {
	t.record("run", run.Seconds())
	t.record("complete", complete.Seconds())
}

func allBenchServices() []string { return slices.Sorted(maps.Keys(benchProject)) }

func (t *testbed) deployAnew() (run, complete time.Duration) {
	t.makeEmpty()
	t.deployed = serviceVersions{}
	return t.deployNext(allBenchServices())
}

// deployNext deploys the project with the next version of some services.
func (t *testbed) deployNext(names []string) (run, complete time.Duration) {
	for _, name := range names {
		t.deployed[name]++
	}
	deploy, remove := t.product.project(t.deployed)
	t.removal = remove
	begun, returned := t.timeCommand(deploy)
	for _, name := range names {
		run = max(run, t.lastStart(t.deployed.tag(name), benchProject[name].replicas).Sub(begun))
	}
	return run, t.product.completed(returned).Sub(begun)
}

func (t *testbed) follower() string {
	leaders := t.product.leaders()
	return comparedMachines[slices.IndexFunc(comparedMachines, func(m string) bool { return !slices.Contains(leaders, m) })]
}

func (t *testbed) cutPowerOf(choose func() string) {
	const tag = "survivor"
	t.startContainers(tag, len(comparedMachines))
	cluster.Pause(t.Cluster, 2*time.Second) // until the product has seen the last start
	victim := choose()
	if all := t.workload(); !slices.ContainsFunc(all, func(c benchContainer) bool { return c.machine == victim }) {
		t.Fatalf("no container runs on %s: %v", victim, all)
	}
	t.lostMachine = true
	begun := time.Now()
	t.Check(t.Lab.Kill(victim))
	t.record("run", t.lastStart(tag, len(comparedMachines)).Sub(begun).Seconds())
}

func (t *testbed) printVersion() { t.record("return", t.medianMilliseconds(201, "version")) }

func (t *testbed) medianMilliseconds(count int, args ...string) float64 {
	var took []time.Duration
	for range shrunk(count) {
		took = append(took, timed(t.Cluster, args...))
	}
	return inMilliseconds(middle(took))
}

func (t *testbed) startNewFiles(kind, text string) {
	t.makeEmpty()
	var returned, active, floor []time.Duration
	for i := range shrunk(11) {
		name, text := fmt.Sprintf("%s-%d.service", kind, i), fmt.Sprintf("%s# new %d\n", text, i)
		floor = append(floor, startLocal(t.Cluster, name, text))
		r, a := startTimed(t.Cluster, name, t.File(name, text))
		returned, active = append(returned, r), append(active, a)
	}
	t.record("active", inMilliseconds(middle(active)))
	t.record("return", inMilliseconds(middle(returned)))
	t.record("systemctl", inMilliseconds(middle(floor)))
}

func (t *testbed) start1000() {
	t.makeEmpty()
	units := shrunk(1000)
	writeLocal(t.Cluster, comparedMachines, units)
	t.record("systemctl", together(t.Cluster, comparedMachines, "systemctl start $(cat /root/local)").Seconds())
	together(t.Cluster, comparedMachines, "systemctl stop $(cat /root/local); rm /run/systemd/system/local@*")

	names := submitInstances(t.Cluster, units)
	t.record("start", timed(t.Cluster, append([]string{"start"}, names...)...).Seconds())
	spread(t.Cluster, units, comparedMachines)
	cluster.Pause(t.Cluster, shrunk(calmDown))
	used := measurement.Most(measurement.Idle(t.Cluster, comparedMachines, shrunk(restFor)))
	t.record("rss", used.RSS)
	t.record("cpu", used.CPU)
	t.record("list", t.medianMilliseconds(25, "list-units"))
	t.record("destroy", timed(t.Cluster, append([]string{"destroy"}, names...)...).Seconds())
}
