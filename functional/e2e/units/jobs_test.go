package units

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestJobsAndTimersMove drains their machines, and cuts the power.
func TestJobsAndTimersMove(t *testing.T) {
	run := cluster.Operate(t, "jobs")
	run("JobsRunOnce", jobsRunOnce)
	run("TimerTakesItsLastRunAlong", timerTakesItsLastRunAlong)
	run("TimersContinue", timersContinue)
	run("HandlersComeAlong", handlersComeAlong)
}

// A full disk has ended clusterd between its request and systemd's answer. That moment is too short
// to aim at, so the test removes what the agent has saved after the answer.
func TestJobOutlastsAnUnansweredStart(t *testing.T) {
	cluster.TakeTurn(t)
	const ledger = "/run/clusterd/units/ledger"
	const runs = "/var/lib/runs"
	c := cluster.Boot(t, lab.Options{Name: "unanswered", Machines: 1})
	awaitLedger := func(field string) {
		c.Eventually("the ledger has "+field, cluster.Soon, func() (string, bool) {
			text, _ := c.On("m1", "grep", "once.service", ledger)
			return text, strings.Contains(text, field)
		})
	}
	c.Ctl("start", "--no-block", c.File("once.service",
		"[Service]\nType=oneshot\nExecStart=/bin/sh -c 'until [ -e /run/go ]; do sleep 0.1; done; echo ran >>"+runs+"'\n"))
	awaitLedger(`"begun":1`)
	c.Must("m1", "systemctl", "stop", "clusterd")
	c.Must("m1", "sed", "-i", `/once.service.*"begun":1/d`, ledger)
	c.Must("m1", "touch", "/run/go")
	jobsEnd(c, "m1", "once")
	c.Must("m1", "systemctl", "start", "clusterd")
	awaitLedger(`"done":1`)
	cluster.Ran(c, "after the restart", runs, 1)
}

// slowJob begins a job that ends only on m1, the machine that it goes to last.
const slowJob = "[ $$(hostname) = m1 ] || sleep 600;"

// jobsEnd waits for jobs that have left their notes: a power cut before their end would repeat them.
func jobsEnd(c *cluster.Cluster, machine string, jobs ...string) {
	c.Helper()
	c.Eventually(fmt.Sprint(jobs, " have ended"), cluster.Soon, func() (string, bool) {
		states, _ := c.On(machine, append([]string{"systemctl", "is-active"}, jobs...)...)
		return states, strings.Count(states, "inactive") == len(jobs)
	})
}

// startYearlyTimer starts a persistent timer for a job, which is due after lead. A date that has
// passed during the start may never come, so then it calls undo, and takes a later one.
func startYearlyTimer(c *cluster.Cluster, job string, lead time.Duration, undo func()) {
	c.Helper()
	for ; lead < 2*cluster.Soon; lead *= 2 {
		due := time.Now().Add(lead).UTC().Truncate(time.Second)
		c.Ctl("start", c.File(job+".timer", "[Timer]\nOnCalendar=*-"+due.Format("01-02 15:04:05")+" UTC\nPersistent=yes\n"+
			"AccuracySec=10ms\n"))
		if time.Now().Before(due) {
			return
		}
		c.Ctl("destroy", job+".timer")
		c.Ctl("unload", job+".service")
		undo()
	}
	c.Fatalf("%s.timer did not start within %v", job, lead/2)
}

// jobsRunOnce: a job isn't run again by a drain, a power cut or a reboot once it
// succeeded; one that was cut off is.
func jobsRunOnce(c *cluster.Cluster) {
	const noted = "/srv/ops-job"
	const cut = "/srv/ops-long"
	c.Everywhere("rm", "-f", noted, cut)
	c.Ctl("machine", "cordon", "m1", "m2")
	c.Ctl("start", c.File("ops-job.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo ran >>"+noted+"; sync "+noted+" /srv'\n"))
	if err := c.Lab.Kill("m3"); err != nil {
		c.Fatal(err)
	}
	if err := c.Lab.Start(c.Context(), "m3"); err != nil {
		c.Fatal(err)
	}
	loaded := func(on string) {
		c.Eventually("the job is loaded on "+on, cluster.Failover, func() (string, bool) {
			out := c.Try("list-units", "ops-job*", "--fields", "hostname,active,sub", "--no-legend").Stdout
			return out, strings.Join(strings.Fields(out), " ") == on+" inactive dead (finished)"
		})
	}
	loaded("m3")
	cluster.Ran(c, "after a power cut", noted, 1)
	c.Ctl("machine", "restore", "m2")
	c.Ctl("machine", "drain", "m3")
	loaded("m2")
	cluster.Ran(c, "after a drain", noted, 1)
	c.Ctl("start", "ops-job")
	cluster.Ran(c, "started again", noted, 2)

	c.Ctl("start", "--no-block", c.File("ops-long.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo begun >>"+cut+"; "+slowJob+" echo ran >>"+cut+"'\n"))
	c.Eventually("the long job has begun", cluster.Soon, func() (string, bool) {
		text, _ := c.On("m2", "cat", cut)
		return text, text == "begun"
	})
	c.Ctl("machine", "restore", "m1")
	c.Try("machine", "drain", "--deadline", "1s", "m2")
	c.Eventually("it has run on m1", cluster.Soon, func() (string, bool) {
		n, lines := cluster.RanIn(c, cut)
		return lines, n == 1
	})
}

// timerTakesItsLastRunAlong: a timer that moved after its run doesn't make up for it.
func timerTakesItsLastRunAlong(c *cluster.Cluster) {
	const noted = "/srv/ops-timer"
	c.Everywhere("rm", "-f", noted)
	c.Ctl("submit", c.File("ops-tick.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo ran >>"+noted+"'\n"))
	c.Ctl("machine", "cordon", "m1", "m2")
	// Its time is just past, and comes again in a year.
	startYearlyTimer(c, "ops-tick", 4*time.Second, func() { c.Everywhere("rm", "-f", noted) })
	c.Eventually("the timer has elapsed", 2*cluster.Soon, func() (string, bool) {
		n, lines := cluster.RanIn(c, noted)
		return lines, n == 1
	})
	jobsEnd(c, "m3", "ops-tick")
	last := func() string {
		return c.Ctl("list-timers", "ops-*", "--fields", "last,activates,hostname", "--no-legend")
	}
	c.Eventually("its last run is told", cluster.Soon, func() (string, bool) {
		return last(), strings.Contains(last(), "UTC") && strings.Contains(last(), "ops-tick.service")
	})
	before := strings.Replace(last(), "m3", "m1", 1)
	c.Ctl("machine", "restore", "m1")
	c.Ctl("machine", "drain", "m3")
	c.Eventually("it takes that along", cluster.Soon, func() (string, bool) { return last(), last() == before })
	c.Steadily("it makes up for nothing", 2*time.Second, c.PlacesAUnit, func() (string, bool) {
		n, lines := cluster.RanIn(c, noted)
		return lines, n == 1
	})
}

// timersContinue: a drain and a power cut lose no run of a timer, and repeat none.
func timersContinue(c *cluster.Cluster) {
	const notes = "/srv/ops-runs"
	c.Everywhere("rm", "-f", notes)
	c.Ctl("machine", "cordon", "m1", "m2")
	start := []string{"start", c.File("ops-db.service", cluster.Sleeper(""))}
	submit := []string{"submit"}
	for name, t := range map[string]struct{ timer, unit, work string }{
		"cut":      {timer: "OnActiveSec=0", work: slowJob},
		"along":    {timer: "OnActiveSec=0", work: slowJob, unit: "Requires=ops-db.service"},
		"once":     {timer: "OnActiveSec=0\nOnStartupSec=0"},
		"daily":    {timer: "OnBootSec=0\nOnUnitActiveSec=1d"},
		"pulled":   {timer: "OnUnitActiveSec=1d\n[Unit]\nRequires=ops-pulled.service"},
		"interval": {timer: "OnActiveSec=0\nOnUnitInactiveSec=8"},
		"first":    {work: slowJob},
	} {
		submit = append(submit, c.File("ops-"+name+".service", fmt.Sprintf("[Unit]\n%s\n[Service]\nType=oneshot\nExecStart=/bin/sh -c '%s echo %s >>%s; sync %[4]s /srv'\n", t.unit, t.work, name, notes)))
		if t.timer != "" {
			start = append(start, c.File("ops-"+name+".timer", "[Timer]\nAccuracySec=10ms\n"+t.timer+"\n"))
		}
	}
	c.Ctl(submit...)
	c.Ctl(start...)
	runs := func(machines ...string) string {
		var all []string
		for _, m := range machines {
			text, _ := c.On(m, "sh", "-c", "grep -sv interval "+notes)
			all = append(all, strings.Fields(text)...)
		}
		slices.Sort(all)
		return strings.Join(all, " ")
	}
	underWay := func(on string) {
		c.Eventually("the slow jobs run on "+on, cluster.Soon, func() (string, bool) {
			out := c.Ctl("list-units", "ops-cut.timer", "ops-along.timer", "--fields", "hostname,sub", "--no-legend")
			return out, strings.Join(strings.Fields(out), " ") == on+" running "+on+" running"
		})
	}
	underWay("m3")
	c.Eventually("the quick jobs have run", cluster.Soon, func() (string, bool) { return runs("m3"), runs("m3") == "daily once pulled" })
	jobsEnd(c, "m3", "ops-daily", "ops-once", "ops-pulled")
	startYearlyTimer(c, "ops-first", 10*time.Second, func() {}) // as a rule, it is due while its machine is dead
	c.Ctl("machine", "restore", "m2")
	r := c.Try("machine", "drain", "--deadline", "4s", "m3")
	if r.Code != 124 || !strings.Contains(r.Stderr, "the run of ops-") {
		c.Errorf("the drain does not wait for the running jobs until its deadline: %v", r)
	}
	underWay("m2")
	c.Ctl("machine", "restore", "m1")
	if err := c.Lab.Kill("m2"); err != nil {
		c.Fatal(err)
	}
	c.Eventually("the interval goes on, and the slow jobs end", cluster.Failover, func() (string, bool) {
		text, _ := c.On("m1", "cat", notes)
		return text, strings.Contains(text, "interval") && strings.Contains(text, "cut") && strings.Contains(text, "along")
	})
	if err := c.Lab.Start(c.Context(), "m2"); err != nil {
		c.Fatal(err)
	}
	c.Ctl("machine", "restore", "m3")
	c.AwaitAlive()
	c.Eventually("each has run once", cluster.Soon, func() (string, bool) {
		all := runs("m1", "m2", "m3")
		return all, all == "along cut daily first once pulled"
	})
	if events := c.Ctl("events", "ops-cut.timer"); !strings.Contains(events, "ops-cut.timer interrupted on ") {
		c.Errorf("no event tells of the run that was interrupted:\n%s", events)
	}
}

// handlersComeAlong: OnFailure= and OnSuccess= find their units on each machine, also for a job
// that ends at once.
func handlersComeAlong(c *cluster.Cluster) {
	const notes = "/srv/ops-handled"
	handler := func(name, says string) string {
		return c.File(name, "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo "+says+" >>"+notes+"'\n")
	}
	job := func(name, machine, program string) string {
		return c.File(name, "[Unit]\nOnFailure=ops-notify@%n.service\nOnSuccess=ops-cheer.service\n[Service]\n"+
			"Type=oneshot\nExecStart="+program+
			"\n[X-Cluster]\nMachineMetadata=hostname="+machine+"\n")
	}
	noted := func(machine, want string) {
		c.Helper()
		c.Eventually(machine+" has noted "+want, cluster.Soon, func() (string, bool) {
			text, _ := c.On(machine, "cat", notes)
			return text, strings.Join(strings.Fields(text), " ") == want
		})
	}
	r := c.Try("submit", job("ops-bad.service", "m1", "/bin/false"))
	if r.Code != 0 || !strings.Contains(r.Stderr, "submit ops-notify@.service") ||
		!strings.Contains(r.Stderr, "submit ops-cheer.service") {
		c.Errorf("handlers that nobody has are not named: %v", r)
	}
	c.Ctl("submit", handler("ops-notify@.service", "failed:%i"), handler("ops-cheer.service", "done"))
	c.Try("start", "ops-bad.service")
	c.Ctl("start", job("ops-good.service", "m2", "/bin/true"), job("ops-fine.service", "m3", "/bin/true"))
	noted("m1", "failed:ops-bad.service")
	noted("m2", "done")
	noted("m3", "done")

	c.Ctl("submit", "--replace", handler("ops-notify@.service", "again:%i"))
	c.Eventually("the instance has its template's new text", cluster.Soon, func() (string, bool) {
		text, _ := c.On("m1", "systemctl", "show", "-P", "ExecStart", "ops-notify@ops-bad.service.service")
		return text, strings.Contains(text, "again")
	})
	c.Try("start", "ops-bad.service")
	noted("m1", "failed:ops-bad.service again:ops-bad.service")
	c.Ctl("machine", "drain", "--deadline", "30s", "m1") // the handlers stay with the finished job
}
