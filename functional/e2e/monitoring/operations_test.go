package monitoring

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestOperations does to machines what operators do.
func TestOperations(t *testing.T) {
	run := cluster.Operate(t, "ops")
	run("DrainLeavesEnoughActive", drainLeavesEnoughActive)
	run("DrainNamesWhatCantLeave", drainNamesWhatCantLeave)
	run("DrainOfAnAwayMachine", drainOfAnAwayMachine)
	run("MoveIsAWish", moveIsAWish)
	run("JournalFollowsAMove", journalFollowsAMove)
	run("Scale", scales)
	run("ExplainSaysWhatHelps", explainSaysWhatHelps)
	run("SimulateSaysWhatHappensThen", simulateForetells)
	run("ChangedMetadataMovesWhatNoLongerFits", changedMetadataMoves)
	run("MetadataOutlivesAReboot", metadataOutlivesAReboot)
	run("SoftRebootIsAReboot", softRebootIsAReboot)
}

// explainSaysWhatHelps: a unit that fits nowhere shows so, is explained by leader
// and standbys alike, and runs after the change that explain named. That it takes at
// most 2 s is tested where the clock can't be held up, in package engine.
func explainSaysWhatHelps(c *cluster.Cluster) {
	file := c.File("ops-picky.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=gpu=yes\n"))
	if r := c.Try("explain", file); r.Code != 6 || !strings.Contains(r.Stdout, "ops-picky.service would be without a place: it fits 0 of 3 machines") {
		c.Errorf("explain of a file: %v", r)
	}
	c.Ctl("start", "--no-block", file)
	c.Eventually("pending with its reason in list-units and status", cluster.Soon, func() (string, bool) {
		list := c.Ctl("list-units", "ops-picky")
		status := c.Try("status", "ops-picky").Stdout
		return list + status, strings.Contains(list, "lacks gpu=yes") && strings.Contains(status, "lacks gpu=yes")
	})
	for _, m := range []string{"m1", "m2", "m3"} {
		c.Eventually("explain by "+m, cluster.Soon, func() (string, bool) { // it may have become a control machine just now
			r := c.Try("--endpoint", "unix://"+c.Lab.Socket(m), "explain", "ops-picky")
			return fmt.Sprint(r), r.Code == 6 && strings.Contains(r.Stdout, "is without a place") && strings.Contains(r.Stdout, "What would help: set gpu=yes")
		})
	}
	c.Ctl("machine", "set", "m2", "gpu=yes")
	c.Eventually("it runs", cluster.Soon, func() (string, bool) {
		r := c.Try("explain", "ops-picky")
		return r.Stdout, r.Code == 0 && strings.Contains(r.Stdout, "ops-picky.service is on m2")
	})
	c.Ctl("machine", "unset", "m2", "gpu")
}

// simulateForetells: what simulate and plan say comes true, and saying it
// changes nothing.
func simulateForetells(c *cluster.Cluster) {
	web := c.File("ops-web@.service", cluster.Sleeper("[X-Cluster]\nConflicts=ops-web@*\n"))
	c.Ctl("submit", web)
	if r := c.Try("start", "--dry-run", "ops-web@1", "ops-web@2"); r.Code != 0 ||
		strings.Count(r.Stdout, "is new, and would be launched\n") != 2 ||
		strings.Count(r.Stdout, "would be placed on ") != 2 {
		c.Errorf("start --dry-run: %v", r)
	}
	if units := c.Units("ops-web@?.service"); len(units) > 0 {
		c.Errorf("a plan left %s", cluster.Summary(units))
	}
	r := c.Try("simulate", "--add", "ops-web@{1..2}", "ops-web@3", "--cordon", "m3")
	if r.Code != 6 || strings.Count(r.Stdout, "would be placed on m") != 2 || !strings.Contains(r.Stdout, "Unit ops-web@3.service would not find a place: no machine fits: ") {
		c.Errorf("simulate --add: %v", r)
	}
	c.Ctl("start", "ops-web@1", "ops-web@2")
	before := c.Active("ops-web@*")
	r = c.Try("simulate", "--drain", before["ops-web@1.service"].Hostname)
	from, to, ok := strings.Cut(strings.TrimSpace(strings.TrimPrefix(r.Stdout, "Unit ops-web@1.service would move from ")), " to ")
	if r.Code != 0 || !ok || from != before["ops-web@1.service"].Hostname {
		c.Fatalf("simulate --drain: %v", r)
	}
	saved := filepath.Join(c.TempDir(), "saved")
	c.Ctl("snapshot", saved)
	c.Ctl("machine", "drain", from)
	if later := c.Try("simulate", "--drain", from, "--snapshot", saved); later.Stdout != r.Stdout || later.Code != 0 {
		c.Errorf("asked of what the cluster was: %v\nnot %v", later, r)
	}
	if on := c.Active("ops-web@*")["ops-web@1.service"].Hostname; on != to {
		c.Errorf("it moved to %s, and simulate said %s", on, to)
	}
	changed := c.File("ops-web@1.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=gpu=yes\n"))
	r = c.Try("start", "--replace", "--dry-run", changed)
	if r.Code != 6 || !strings.Contains(r.Stdout, "would have another text, and stay launched\n") || !strings.Contains(r.Stdout, "  +MachineMetadata=gpu=yes\n") {
		c.Errorf("start --dry-run: %v", r)
	}
	if text := c.Ctl("cat", "ops-web@1"); strings.Contains(text, "gpu") {
		c.Errorf("a dry run changed it:\n%s", text)
	}
}

// drainLeavesEnoughActive: of three instances two stay active while all leave.
func drainLeavesEnoughActive(c *cluster.Cluster) {
	c.Ctl("machine", "cordon", "m2", "m3")
	c.Ctl("submit", c.File("ops-web@.service",
		cluster.Sleeper("ExecStartPre=/bin/sleep 1\n[X-Cluster]\nMinAvailable=2\n")))
	c.Ctl("scale", "ops-web@", "3")
	c.Ctl("machine", "uncordon", "m2", "m3")
	drained := make(chan cluster.Result, 1)
	go func() { drained <- c.Try("machine", "drain", "m1", "--deadline", "1m") }()
	for {
		units := c.Units("ops-web@*")
		active := 0
		for _, u := range units {
			for _, s := range u.States {
				if s.Active == "active" {
					active++
					break
				}
			}
		}
		if active < 2 {
			c.Errorf("only %d active:\n%s", active, cluster.Summary(units))
		}
		select {
		case r := <-drained:
			if r.Code != 0 || strings.Count(r.Stdout, " moved to ") != 3 || !strings.Contains(r.Stdout, " drained\n") {
				c.Errorf("drain: %v", r)
			}
			for name, s := range c.Active("ops-web@*") {
				if s.Hostname == "m1" {
					c.Errorf("%s is on m1 still", name)
				}
			}
			return
		default:
			cluster.Pause(c, cluster.Soon/300)
		}
	}
}

// drainNamesWhatCantLeave: it says so, and gives up, unless it has a deadline.
func drainNamesWhatCantLeave(c *cluster.Cluster) {
	c.Ctl("start", c.File("ops-pinned.service", cluster.Sleeper("[X-Cluster]\nMachineID=m1\n")),
		c.File("ops-global.service", cluster.Sleeper("[X-Cluster]\nGlobal=yes\n")))
	before := c.Identity("m1", "ops-pinned.service")
	words := []string{"ops-pinned.service can't leave: it is pinned by MachineID=m1", "stay: ops-global.service", "clusterctl machine restore m1"}
	c.Refused(6, words, "machine", "drain", "m1")
	c.Refused(124, append(words, "not done after 3s"), "machine", "drain", "m1", "--deadline", "3s")
	c.Ctl("machine", "restore", "m1") // or the wait below would take this drain for the next one
	drained := make(chan cluster.Result, 1)
	go func() { drained <- c.Try("machine", "drain", "m1", "--deadline", "1m") }()
	c.Eventually("the drain", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("list-machines", "--fields", "hostname,state")
		return seen, strings.Contains(seen, "drain")
	})
	c.Ctl("machine", "restore", "m1")
	if r := <-drained; r.Code != 1 || !strings.Contains(r.Stderr, "somebody has restored m1") {
		c.Errorf("drain that was ended: %v", r)
	}
	if after := c.Identity("m1", "ops-pinned.service"); after != before {
		c.Errorf("what can't leave was touched: %s, before %s", after, before)
	}
}

// journalFollowsAMove: journal --follow goes where the unit goes.
func journalFollowsAMove(c *cluster.Cluster) {
	c.Ctl("start", c.File("ops-talks.service", "[Service]\nExecStart=/bin/sh -c 'while echo talks; do sleep 0.2; done'\n"))
	from := c.Active("ops-talks*")["ops-talks.service"].Hostname
	to := map[string]string{"m1": "m2", "m2": "m3", "m3": "m1"}[from]
	read := make(chan cluster.Result, 1)
	go func() { read <- c.Try("journal", "--follow", "ops-talks") }()
	readsOn := func(m string) {
		c.Eventually("it reads on "+m, cluster.Soon, func() (string, bool) {
			seen := c.Must(m, "ps", "-e", "-o", "args")
			return seen, strings.Contains(seen, "journalctl") && strings.Contains(seen, "ops-talks")
		})
	}
	readsOn(from)
	c.Ctl("move", "ops-talks", to)
	readsOn(to)
	c.Eventually("it talks there", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("journal", "ops-talks")
		return seen, strings.Count(seen, " "+to+" ") > 5
	})
	c.Ctl("destroy", "ops-talks")
	r := <-read
	for _, m := range []string{from, to} {
		if r.Code != 0 || strings.Count(r.Stdout, " "+m+" ") < 3 {
			c.Errorf("nothing that it said on %s: %v", m, r)
		}
	}
}

// drainOfAnAwayMachine: units that are held for a machine whose clusterd is stopped move
// at once when an operator says so.
func drainOfAnAwayMachine(c *cluster.Cluster) {
	c.Ctl("start", c.File("ops-away.service", cluster.Sleeper("")))
	from := c.Active("ops-away*")["ops-away.service"].Hostname
	before := c.Identity(from, "ops-away.service")
	c.Must(from, "systemctl", "stop", "clusterd")
	c.Eventually("the drain of "+from, time.Minute, func() (string, bool) { // once the quorum is sorted out
		r := c.Try("machine", "drain", from, "--deadline", "30s")
		return r.String(), r.Code == 0 && strings.Contains(r.Stderr, "keep running there, too, until clusterd is back")
	})
	if now := c.Units("ops-away*"); len(now) != 1 || !slices.ContainsFunc(now[0].States, func(s cluster.UnitState) bool {
		return s.Hostname != from && s.Active == "active"
	}) {
		c.Errorf("it runs nowhere else: %s", cluster.Summary(now))
	}
	if now := c.Identity(from, "ops-away.service"); now != before {
		c.Errorf("what runs on %s was touched: %s, before %s", from, now, before)
	}
	c.Must(from, "systemctl", "start", "clusterd")
	c.Eventually("only one copy stays", cluster.Soon, func() (string, bool) {
		left := c.Show(from, "ops-away.service", "LoadState")
		return fmt.Sprint(left), left["LoadState"] == "not-found"
	})
}

// moveIsAWish: it is honoured once, where rules allow, and ties nothing.
func moveIsAWish(c *cluster.Cluster) {
	c.Ctl("start", c.File("ops-a.service", cluster.Sleeper("")),
		c.File("ops-b.service", cluster.Sleeper("[X-Cluster]\nConflicts=ops-a.service\n")))
	at := c.Active("ops-a.service", "ops-b.service")
	from := at["ops-a.service"].Hostname
	rival := at["ops-b.service"].Hostname
	free := strings.Trim(strings.NewReplacer(from, "", rival, "").Replace("m1 m2 m3"), " ")
	c.Refused(6, []string{rival + " can't take it", "runs the conflicting ops-b.service"}, "move", "ops-a", rival)
	c.Ctl("move", "ops-a", free)
	if now := c.Active("ops-a.service")["ops-a.service"].Hostname; now != free {
		c.Errorf("it is on %s, want %s", now, free)
	}
	c.Ctl("machine", "drain", free)
	c.Ctl("machine", "restore", free)
	if now := c.Active("ops-a.service")["ops-a.service"].Hostname; now != from {
		c.Errorf("it is on %s, want %s: the wish must not pull it back", now, from)
	}
	c.Refused(4, []string{"no machine m9"}, "move", "ops-a", "m9")
}

// scales: the instances 1 to n run, higher ones are gone.
func scales(c *cluster.Cluster) {
	c.Ctl("submit", c.File("ops-s@.service", cluster.Sleeper("")))
	for _, step := range []struct{ to, line string }{{"4", "Unit ops-s@4.service launched on "},
		{"2", "Destroyed ops-s@3.service\n"}, {"3", "Unit ops-s@3.service launched on "}} {
		if out := c.Ctl("scale", "ops-s@", step.to); !strings.Contains(out, step.line) {
			c.Errorf("scale to %s printed\n%s", step.to, out)
		}
		if out := c.Ctl("scale", "ops-s@"); out != step.to+"\n" {
			c.Errorf("after scaling to %s it says %s", step.to, out)
		}
		if n := len(c.Active("ops-s@?*")); fmt.Sprint(n) != step.to {
			c.Errorf("%d are active, want %s", n, step.to)
		}
	}
}

// changedMetadataMoves: a unit follows the metadata that it asks for.
func changedMetadataMoves(c *cluster.Cluster) {
	c.Ctl("machine", "set", "m2", "rack=7")
	c.Ctl("start", c.File("ops-rack.service", cluster.Sleeper("[X-Cluster]\nMachineMetadata=rack=7\n")))
	if on := c.Active("ops-rack.service")["ops-rack.service"].Hostname; on != "m2" {
		c.Fatalf("it is on %s, want m2", on)
	}
	c.Ctl("machine", "set", "m3", "rack=7")
	if on := c.Active("ops-rack.service")["ops-rack.service"].Hostname; on != "m2" {
		c.Errorf("it left m2 for %s, where it fits no better", on)
	}
	const says = "Unit ops-rack.service would move from m2 to m3\n"
	for _, change := range [][]string{{"set", "m2", "rack=8"}, {"unset", "m2", "rack"}, {"reset", "m2", "rack"},
		{"drain", "m2"}, {"remove", "m2", "--force"}} {
		if out := c.Ctl(append(append([]string{"machine"}, change...), "--dry-run")...); out != says {
			c.Errorf("machine %v --dry-run: got %q, want %q", change, out, says)
		}
	}
	if out := c.Ctl("machine", "set", "m1", "rack=9", "--dry-run"); out != "No unit would move\n" {
		c.Errorf("a change that moves nothing: %q", out)
	}
	if out := c.Ctl("machine", "unset", "rack=7", "rack", "--dry-run"); !strings.HasPrefix(out, "Unit ops-rack.service would be stopped on m2: no machine fits: lacks rack=7") {
		c.Errorf("a change that leaves no place: %q", out)
	}
	if on := c.Active("ops-rack.service")["ops-rack.service"].Hostname; on != "m2" {
		c.Errorf("a dry run moved it to %s", on)
	}
	c.Ctl("machine", "set", "m2", "rack=8")
	c.Eventually("it is active on m3 alone", cluster.Soon, func() (string, bool) {
		units := c.Units("ops-rack.service")
		s := units[0].States
		return cluster.Summary(units), len(s) == 1 && s[0].Hostname == "m3" && s[0].Active == "active"
	})
	c.Ctl("machine", "unset", "rack in 7,8", "rack")
}

// metadataOutlivesAReboot: what operators set stays, and overrides what the machine says.
func metadataOutlivesAReboot(c *cluster.Cluster) {
	c.Must("m3", "sh", "-c", `mkdir -p /etc/clusterd/clusterd.conf.d && printf '[Clusterd]\nMetadata=disk=ssd zone=a\n' >/etc/clusterd/clusterd.conf.d/50-test.conf && systemctl restart clusterd`)
	shown := func(what string, lines ...string) {
		c.Helper()
		c.Eventually(what, cluster.Soon, func() (string, bool) {
			r := c.Try("machine", "show", "m3")
			for _, line := range lines {
				if !strings.Contains(r.Stdout, "  "+line+"\n") {
					return r.String(), false
				}
			}
			return r.Stdout, r.Code == 0
		})
	}
	shown("its own metadata is there", "disk=ssd (the machine's own)", "zone=a (the machine's own)")
	c.Ctl("machine", "set", "m3", "disk=hdd", "gpu=yes")
	c.Ctl("machine", "unset", "m3", "zone")
	now := []string{"disk=hdd (set by an operator; the machine's own value is ssd)", "gpu=yes (set by an operator)", "zone (removed by an operator; the machine's own value is a)"}
	shown("operators' metadata is over it", now...)
	if err := c.Lab.Kill("m3"); err != nil {
		c.Fatal(err)
	}
	if err := c.Lab.Start(c.Context(), "m3"); err != nil {
		c.Fatal(err)
	}
	c.AwaitRejoined()
	shown("it is so after a reboot", now...)
	c.Ctl("machine", "reset", "m3", "disk", "gpu", "zone")
	shown("its own is in force again", "disk=ssd (the machine's own)", "zone=a (the machine's own)")
	if out := c.Must("m3", "cat", "/etc/clusterd/clusterd.conf.d/50-test.conf"); !strings.Contains(out,
		"Metadata=disk=ssd zone=a") {
		c.Errorf("its configuration is now %s", out)
	}
}
