package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestJobsAndTimersMove drains their machines, and cuts the power.
func TestJobsAndTimersMove(t *testing.T) {
	run := operate(t, "jobs")
	run("JobsRunOnce", (*cluster).jobsRunOnce)
	run("TimerTakesItsLastRunAlong", (*cluster).timerTakesItsLastRunAlong)
	run("TimersContinue", (*cluster).timersContinue)
	run("HandlersComeAlong", (*cluster).handlersComeAlong)
}

// A full disk has ended clusterd between its request and systemd's answer. That moment is too short
// to aim at, so the test removes what the agent has saved after the answer.
func TestJobOutlastsAnUnansweredStart(t *testing.T) {
	takeTurn(t)
	const ledger = "/run/clusterd/units/ledger"
	const runs = "/var/lib/runs"
	c := ownCluster(t, lab.Options{Name: "unanswered", Machines: 1})
	awaitLedger := func(field string) {
		c.eventually("the ledger has "+field, soon, func() (string, bool) {
			text, _ := c.on("m1", "grep", "once.service", ledger)
			return text, strings.Contains(text, field)
		})
	}
	c.ctl("start", "--no-block", c.file("once.service",
		"[Service]\nType=oneshot\nExecStart=/bin/sh -c 'until [ -e /run/go ]; do sleep 0.1; done; echo ran >>"+runs+"'\n"))
	awaitLedger(`"begun":1`)
	c.must("m1", "systemctl", "stop", "clusterd")
	c.must("m1", "sed", "-i", `/once.service.*"begun":1/d`, ledger)
	c.must("m1", "touch", "/run/go")
	c.jobsEnd("m1", "once")
	c.must("m1", "systemctl", "start", "clusterd")
	awaitLedger(`"done":1`)
	c.ran("after the restart", runs, 1)
}

// ranIn is how often a program noted in a file of a machine's disk that it ran, on all
// machines together.
func (c *cluster) ranIn(path string) (n int, lines string) {
	for _, m := range c.running() {
		text, _ := c.on(m, "cat", path)
		n += strings.Count(text, "ran")
		lines += fmt.Sprintf("%s: %q; ", m, text)
	}
	return n, lines
}

// ran fails unless a program has run so often by now.
func (c *cluster) ran(what, path string, times int) {
	c.Helper()
	if n, lines := c.ranIn(path); n != times {
		c.Errorf("%s: it ran %d times, want %d: %s", what, n, times, lines)
	}
}

// slowJob begins a job that ends only on m1, the machine that it goes to last.
const slowJob = "[ $$(hostname) = m1 ] || sleep 600;"

// jobsEnd waits for jobs that have left their notes: a power cut before their end would repeat them.
func (c *cluster) jobsEnd(machine string, jobs ...string) {
	c.Helper()
	c.eventually(fmt.Sprint(jobs, " have ended"), soon, func() (string, bool) {
		states, _ := c.on(machine, append([]string{"systemctl", "is-active"}, jobs...)...)
		return states, strings.Count(states, "inactive") == len(jobs)
	})
}

// startYearlyTimer starts a persistent timer for a job, which is due after lead. A date that has
// passed during the start may never come, so then it calls undo, and takes a later one.
func (c *cluster) startYearlyTimer(job string, lead time.Duration, undo func()) {
	c.Helper()
	for ; lead < 2*soon; lead *= 2 {
		due := time.Now().Add(lead).UTC().Truncate(time.Second)
		c.ctl("start", c.file(job+".timer", "[Timer]\nOnCalendar=*-"+due.Format("01-02 15:04:05")+" UTC\nPersistent=yes\nAccuracySec=10ms\n"))
		if time.Now().Before(due) {
			return
		}
		c.ctl("destroy", job+".timer")
		c.ctl("unload", job+".service")
		undo()
	}
	c.Fatalf("%s.timer did not start within %v", job, lead/2)
}

// jobsRunOnce: a job isn't run again by a drain, a power cut or a reboot once it
// succeeded; one that was cut off is.
func (c *cluster) jobsRunOnce() {
	const noted, cut = "/srv/ops-job", "/srv/ops-long"
	c.everywhere("rm", "-f", noted, cut)
	c.ctl("machine", "cordon", "m1", "m2")
	c.ctl("start", c.file("ops-job.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo ran >>"+noted+"; sync "+noted+" /srv'\n"))
	if err := c.lab.Kill("m3"); err != nil {
		c.Fatal(err)
	}
	if err := c.lab.Start(c.Context(), "m3"); err != nil {
		c.Fatal(err)
	}
	loaded := func(on string) {
		c.eventually("the job is loaded on "+on, failover, func() (string, bool) {
			out := c.try("list-units", "ops-job*", "--fields", "hostname,active,sub", "--no-legend").stdout
			return out, strings.Join(strings.Fields(out), " ") == on+" inactive dead (finished)"
		})
	}
	loaded("m3")
	c.ran("after a power cut", noted, 1)
	c.ctl("machine", "restore", "m2")
	c.ctl("machine", "drain", "m3")
	loaded("m2")
	c.ran("after a drain", noted, 1)
	c.ctl("start", "ops-job")
	c.ran("started again", noted, 2)

	c.ctl("start", "--no-block", c.file("ops-long.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo begun >>"+cut+"; "+slowJob+" echo ran >>"+cut+"'\n"))
	c.eventually("the long job has begun", soon, func() (string, bool) {
		text, _ := c.on("m2", "cat", cut)
		return text, text == "begun"
	})
	c.ctl("machine", "restore", "m1")
	c.try("machine", "drain", "--deadline", "1s", "m2")
	c.eventually("it has run on m1", soon, func() (string, bool) {
		n, lines := c.ranIn(cut)
		return lines, n == 1
	})
}

// timerTakesItsLastRunAlong: a timer that moved after its run doesn't make up for it.
func (c *cluster) timerTakesItsLastRunAlong() {
	const noted = "/srv/ops-timer"
	c.everywhere("rm", "-f", noted)
	c.ctl("submit", c.file("ops-tick.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo ran >>"+noted+"'\n"))
	c.ctl("machine", "cordon", "m1", "m2")
	// Its time is just past, and comes again in a year.
	c.startYearlyTimer("ops-tick", 4*time.Second, func() { c.everywhere("rm", "-f", noted) })
	c.eventually("the timer has elapsed", 2*soon, func() (string, bool) {
		n, lines := c.ranIn(noted)
		return lines, n == 1
	})
	c.jobsEnd("m3", "ops-tick")
	last := func() string {
		return c.ctl("list-timers", "ops-*", "--fields", "last,activates,hostname", "--no-legend")
	}
	c.eventually("its last run is told", soon, func() (string, bool) {
		return last(), strings.Contains(last(), "UTC") && strings.Contains(last(), "ops-tick.service")
	})
	before := strings.Replace(last(), "m3", "m1", 1)
	c.ctl("machine", "restore", "m1")
	c.ctl("machine", "drain", "m3")
	c.eventually("it takes that along", soon, func() (string, bool) { return last(), last() == before })
	c.steadily("it makes up for nothing", 2*time.Second, c.placesAUnit, func() (string, bool) {
		n, lines := c.ranIn(noted)
		return lines, n == 1
	})
}

// timersContinue: a drain and a power cut lose no run of a timer, and repeat none.
func (c *cluster) timersContinue() {
	const notes = "/srv/ops-runs"
	c.everywhere("rm", "-f", notes)
	c.ctl("machine", "cordon", "m1", "m2")
	start := []string{"start", c.file("ops-db.service", sleeper(""))}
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
		submit = append(submit, c.file("ops-"+name+".service", fmt.Sprintf("[Unit]\n%s\n[Service]\nType=oneshot\nExecStart=/bin/sh -c '%s echo %s >>%s; sync %[4]s /srv'\n", t.unit, t.work, name, notes)))
		if t.timer != "" {
			start = append(start, c.file("ops-"+name+".timer", "[Timer]\nAccuracySec=10ms\n"+t.timer+"\n"))
		}
	}
	c.ctl(submit...)
	c.ctl(start...)
	runs := func(machines ...string) string {
		var all []string
		for _, m := range machines {
			text, _ := c.on(m, "sh", "-c", "grep -sv interval "+notes)
			all = append(all, strings.Fields(text)...)
		}
		slices.Sort(all)
		return strings.Join(all, " ")
	}
	underWay := func(on string) {
		c.eventually("the slow jobs run on "+on, soon, func() (string, bool) {
			out := c.ctl("list-units", "ops-cut.timer", "ops-along.timer", "--fields", "hostname,sub", "--no-legend")
			return out, strings.Join(strings.Fields(out), " ") == on+" running "+on+" running"
		})
	}
	underWay("m3")
	c.eventually("the quick jobs have run", soon, func() (string, bool) { return runs("m3"), runs("m3") == "daily once pulled" })
	c.jobsEnd("m3", "ops-daily", "ops-once", "ops-pulled")
	c.startYearlyTimer("ops-first", 10*time.Second, func() {}) // as a rule, it is due while its machine is dead
	c.ctl("machine", "restore", "m2")
	r := c.try("machine", "drain", "--deadline", "4s", "m3")
	if r.code != 124 || !strings.Contains(r.stderr, "the run of ops-") {
		c.Errorf("the drain does not wait for the running jobs until its deadline: %v", r)
	}
	underWay("m2")
	c.ctl("machine", "restore", "m1")
	if err := c.lab.Kill("m2"); err != nil {
		c.Fatal(err)
	}
	c.eventually("the interval goes on, and the slow jobs end", failover, func() (string, bool) {
		text, _ := c.on("m1", "cat", notes)
		return text, strings.Contains(text, "interval") && strings.Contains(text, "cut") && strings.Contains(text, "along")
	})
	if err := c.lab.Start(c.Context(), "m2"); err != nil {
		c.Fatal(err)
	}
	c.ctl("machine", "restore", "m3")
	c.awaitAlive()
	c.eventually("each has run once", soon, func() (string, bool) {
		all := runs("m1", "m2", "m3")
		return all, all == "along cut daily first once pulled"
	})
	if events := c.ctl("events", "ops-cut.timer"); !strings.Contains(events, "ops-cut.timer interrupted on ") {
		c.Errorf("no event tells of the run that was interrupted:\n%s", events)
	}
}

// handlersComeAlong: OnFailure= and OnSuccess= find their units on each machine, also for a job
// that ends at once.
func (c *cluster) handlersComeAlong() {
	const notes = "/srv/ops-handled"
	handler := func(name, says string) string {
		return c.file(name, "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo "+says+" >>"+notes+"'\n")
	}
	job := func(name, machine, program string) string {
		return c.file(name, "[Unit]\nOnFailure=ops-notify@%n.service\nOnSuccess=ops-cheer.service\n[Service]\nType=oneshot\nExecStart="+program+
			"\n[X-Cluster]\nMachineMetadata=hostname="+machine+"\n")
	}
	noted := func(machine, want string) {
		c.Helper()
		c.eventually(machine+" has noted "+want, soon, func() (string, bool) {
			text, _ := c.on(machine, "cat", notes)
			return text, strings.Join(strings.Fields(text), " ") == want
		})
	}
	r := c.try("submit", job("ops-bad.service", "m1", "/bin/false"))
	if r.code != 0 || !strings.Contains(r.stderr, "submit ops-notify@.service") || !strings.Contains(r.stderr, "submit ops-cheer.service") {
		c.Errorf("handlers that nobody has are not named: %v", r)
	}
	c.ctl("submit", handler("ops-notify@.service", "failed:%i"), handler("ops-cheer.service", "done"))
	c.try("start", "ops-bad.service")
	c.ctl("start", job("ops-good.service", "m2", "/bin/true"), job("ops-fine.service", "m3", "/bin/true"))
	noted("m1", "failed:ops-bad.service")
	noted("m2", "done")
	noted("m3", "done")

	c.ctl("submit", "--replace", handler("ops-notify@.service", "again:%i"))
	c.eventually("the instance has its template's new text", soon, func() (string, bool) {
		text, _ := c.on("m1", "systemctl", "show", "-P", "ExecStart", "ops-notify@ops-bad.service.service")
		return text, strings.Contains(text, "again")
	})
	c.try("start", "ops-bad.service")
	noted("m1", "failed:ops-bad.service again:ops-bad.service")
	c.ctl("machine", "drain", "--deadline", "30s", "m1") // the handlers stay with the finished job
}
