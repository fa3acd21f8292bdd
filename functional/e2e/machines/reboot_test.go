package machines

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// firstToReboot returns the machine with which a plan begins.
func firstToReboot(plan string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(plan, "1. "), ":")
	return first
}

// TestMachinesRebootInTurn reboots all machines of a cluster, of which all are control
// machines, by one command, while two of three instances are to stay active.
func TestMachinesRebootInTurn(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "reboot"})
	file := c.File("web@.service", "[X-Cluster]\nMinAvailable=2\n"+cluster.Sleeper(""))
	pinned := c.File("pinned.service", "[X-Cluster]\nMachineMetadata=hostname=m2\n"+cluster.Sleeper(""))
	c.Ctl("submit", file, pinned)
	c.Ctl("start", "web@1", "web@2", "web@3", "pinned")

	c.Refused(2, []string{"--yes"}, "machine", "reboot", "--all")
	plan := c.Ctl("machine", "reboot", "--all", "--dry-run")
	if !strings.Contains(plan, "pinned.service can't leave, and stops while it reboots") || c.Boots() != "m1 1, m2 1, m3 1" {
		t.Errorf("the plan is:\n%s\nand machines were booted: %s", plan, c.Boots())
	}

	// A program holds the first machine back for a while. Somebody who is logged in doesn't.
	first := firstToReboot(plan)
	c.Script(first, `useradd ada
systemd-run --unit session -p PAMName=login -p User=ada -E XDG_SESSION_TYPE=tty -E XDG_SESSION_CLASS=user sleep infinity
systemd-run --unit backup systemd-inhibit --what=shutdown --who=backup --why='copies the database' sleep infinity`)
	c.Eventually("systemd-logind knows both", cluster.Soon, func() (string, bool) {
		seen := c.Script(first, "loginctl; systemd-inhibit --list")
		return seen, strings.Contains(seen, " ada") && strings.Contains(seen, "backup")
	})
	least := 3
	ended := make(chan cluster.Result, 1)
	go func() { ended <- c.Try("machine", "reboot", "--all", "--yes") }()
	c.Eventually("events say what holds it back", cluster.Soon, func() (string, bool) {
		seen := c.Try("events").String()
		return seen, strings.Contains(seen, "holds an inhibitor lock: copies the database")
	})
	c.Must(first, "systemctl", "stop", "backup")
	var r cluster.Result
	c.Eventually("all are rebooted", 2*time.Minute, func() (string, bool) {
		if list := c.Try("list-units", "--no-legend", "--fields", "unit,active", "web@*"); list.Code == 0 {
			least = min(least, strings.Count(list.Stdout, " active"))
		}
		select {
		case r = <-ended:
			return r.String(), true
		default:
			return c.Boots(), false
		}
	})
	if r.Code != 0 || strings.Count(r.Stdout, " rebooted\n") != 3 || c.Boots() != "m1 2, m2 2, m3 2" {
		t.Errorf("machines were booted: %s; %v", c.Boots(), r)
	}
	if least < 2 {
		t.Errorf("at one time, only %d instances were active", least)
	}
	if all := c.BecomeActive("web@*", "pinned.service"); len(all) != 4 {
		t.Errorf("these units run: %v", all)
	}
}

// TestRebootsEndWithTheFirstThatStaysAway: the others aren't touched, clusterctl says
// what to type, and the machine takes units again once it is back.
func TestRebootsEndWithTheFirstThatStaysAway(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "staysaway", Config: "[Clusterd]\nRebootLimit=8s\n"})
	first := firstToReboot(c.Ctl("machine", "reboot", "--all", "--dry-run"))
	// It goes off instead.
	c.Must(first, "sh", "-c", "mkdir -p /etc/systemd/system/reboot.target.d && ln -sf /usr/lib/systemd/system/poweroff.target /etc/systemd/system/reboot.target && systemctl daemon-reload")
	r := c.Try("machine", "reboot", "--all", "--yes")
	if r.Code != 1 || !strings.Contains(r.Stderr, first+": it did not come back, after 8s") ||
		!strings.Contains(r.Stderr, "to continue: clusterctl machine reboot m") {
		t.Errorf("machine reboot --all: %v", r)
	}
	if c.Boots() != "m1 1, m2 1, m3 1" {
		t.Errorf("machines were booted: %s", c.Boots())
	}
	c.Eventually(first+" has shut down", 2*time.Minute, func() (string, bool) {
		up := c.Running()
		return fmt.Sprint(up), !slices.Contains(up, first)
	})
	if err := c.Lab.Start(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	c.Eventually("it is as before", cluster.Soon, func() (string, bool) {
		r := c.Try("list-machines", "--output=json")
		return r.Stdout, r.Code == 0 && !strings.Contains(r.Stdout, `"reboot"`) &&
			strings.Count(r.Stdout, `"state": "alive"`)+strings.Count(r.Stdout, `"state":"alive"`) == 3
	})
}

// TestListMachinesShowsRoles: who leads, who is a control machine, who needs a reboot.
func TestListMachinesShowsRoles(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "roles"})
	c.Must("m2", "touch", "/run/reboot-required")
	c.Eventually("the list says all", cluster.Soon, func() (string, bool) {
		list := c.Ctl("list-machines")
		return list, strings.Count(list, "leader\n") == 1 && strings.Count(list, "control\n") == 2 &&
			strings.Count(list, "(needs a reboot)") == 1
	})
	if plan := c.Ctl("machine", "reboot", "--needed", "--dry-run"); !strings.HasPrefix(plan, "1. m2:") ||
		strings.Contains(plan, "2. ") {
		t.Errorf("to be rebooted as needed:\n%s", plan)
	}
}

// TestMachinesRebootByThemselves, each once, when their systems or an operator's file ask
// for it.
func TestMachinesRebootByThemselves(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "byitself", Config: "[Reboot]\nWhen=needed\nFile=/etc/reboot-please\n"})
	c.Ctl("start", c.File("steady.service", cluster.Sleeper("")))
	c.Ctl("machine", "drain", "m3")
	c.Must("m2", "touch", "/run/reboot-required")
	c.Must("m3", "touch", "/etc/reboot-please")
	c.Eventually("two machines were rebooted", 2*time.Minute, func() (string, bool) {
		return c.Boots(), c.Boots() == "m1 1, m2 2, m3 2"
	})
	c.Eventually("all is over", cluster.Soon, func() (string, bool) {
		list := c.Try("list-machines", "--output=json").String()
		return list, !strings.Contains(list, `"reboot"`) && strings.Count(list, `"alive"`) == 3
	})
	c.Steadily("the file that is left asks for no other reboot", 12*time.Second, c.PlacesAUnit, func() (string, bool) {
		return c.Boots(), c.Boots() == "m1 1, m2 2, m3 2"
	})
	c.BecomeActive("steady.service")
	if list := c.Ctl("list-machines"); strings.Count(list, "drain") != 1 {
		t.Errorf("m3 was drained by hand, and is to stay so:\n%s", list)
	}
}
