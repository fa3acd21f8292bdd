package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

// boots says how often each machine was booted.
func (c *cluster) boots() string {
	c.Helper()
	status, err := c.lab.Status()
	if err != nil {
		c.Fatal(err)
	}
	var all []string
	for _, m := range status {
		all = append(all, fmt.Sprintf("%s %d", m.Name, m.Boots))
	}
	return strings.Join(all, ", ")
}

// firstToReboot returns the machine with which a plan begins.
func firstToReboot(plan string) string {
	first, _, _ := strings.Cut(strings.TrimPrefix(plan, "1. "), ":")
	return first
}

// TestMachinesRebootInTurn reboots all machines of a cluster, of which all are control
// machines, by one command, while two of three instances are to stay active.
func TestMachinesRebootInTurn(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "reboot"})
	file := c.file("web@.service", "[X-Cluster]\nMinAvailable=2\n"+sleeper(""))
	pinned := c.file("pinned.service", "[X-Cluster]\nMachineMetadata=hostname=m2\n"+sleeper(""))
	c.ctl("submit", file, pinned)
	c.ctl("start", "web@1", "web@2", "web@3", "pinned")

	c.refused(2, []string{"--yes"}, "machine", "reboot", "--all")
	plan := c.ctl("machine", "reboot", "--all", "--dry-run")
	if !strings.Contains(plan, "pinned.service can't leave, and stops while it reboots") || c.boots() != "m1 1, m2 1, m3 1" {
		t.Errorf("the plan is:\n%s\nand machines were booted: %s", plan, c.boots())
	}

	// A program holds the first machine back for a while. Somebody who is logged in doesn't.
	first := firstToReboot(plan)
	c.script(first, `useradd ada
systemd-run --unit session -p PAMName=login -p User=ada -E XDG_SESSION_TYPE=tty -E XDG_SESSION_CLASS=user sleep infinity
systemd-run --unit backup systemd-inhibit --what=shutdown --who=backup --why='copies the database' sleep infinity`)
	c.eventually("systemd-logind knows both", soon, func() (string, bool) {
		seen := c.script(first, "loginctl; systemd-inhibit --list")
		return seen, strings.Contains(seen, " ada") && strings.Contains(seen, "backup")
	})
	least, ended := 3, make(chan result, 1)
	go func() { ended <- c.try("machine", "reboot", "--all", "--yes") }()
	c.eventually("events say what holds it back", soon, func() (string, bool) {
		seen := c.try("events").String()
		return seen, strings.Contains(seen, "holds an inhibitor lock: copies the database")
	})
	c.must(first, "systemctl", "stop", "backup")
	var r result
	c.eventually("all are rebooted", 2*time.Minute, func() (string, bool) {
		if list := c.try("list-units", "--no-legend", "--fields", "unit,active", "web@*"); list.code == 0 {
			least = min(least, strings.Count(list.stdout, " active"))
		}
		select {
		case r = <-ended:
			return r.String(), true
		default:
			return c.boots(), false
		}
	})
	if r.code != 0 || strings.Count(r.stdout, " rebooted\n") != 3 || c.boots() != "m1 2, m2 2, m3 2" {
		t.Errorf("machines were booted: %s; %v", c.boots(), r)
	}
	if least < 2 {
		t.Errorf("at one time, only %d instances were active", least)
	}
	if all := c.becomeActive("web@*", "pinned.service"); len(all) != 4 {
		t.Errorf("these units run: %v", all)
	}
}

// TestRebootsEndWithTheFirstThatStaysAway: the others aren't touched, clusterctl says
// what to type, and the machine takes units again once it is back.
func TestRebootsEndWithTheFirstThatStaysAway(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "staysaway", Config: "[Clusterd]\nRebootLimit=8s\n"})
	first := firstToReboot(c.ctl("machine", "reboot", "--all", "--dry-run"))
	// It goes off instead.
	c.must(first, "sh", "-c", "mkdir -p /etc/systemd/system/reboot.target.d && ln -sf /usr/lib/systemd/system/poweroff.target /etc/systemd/system/reboot.target && systemctl daemon-reload")
	r := c.try("machine", "reboot", "--all", "--yes")
	if r.code != 1 || !strings.Contains(r.stderr, first+": it did not come back, after 8s") || !strings.Contains(r.stderr, "to continue: clusterctl machine reboot m") {
		t.Errorf("machine reboot --all: %v", r)
	}
	if c.boots() != "m1 1, m2 1, m3 1" {
		t.Errorf("machines were booted: %s", c.boots())
	}
	c.eventually(first+" has shut down", 2*time.Minute, func() (string, bool) {
		up := c.running()
		return fmt.Sprint(up), !slices.Contains(up, first)
	})
	if err := c.lab.Start(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	c.eventually("it is as before", soon, func() (string, bool) {
		r := c.try("list-machines", "--output=json")
		return r.stdout, r.code == 0 && !strings.Contains(r.stdout, `"reboot"`) && strings.Count(r.stdout, `"state": "alive"`)+strings.Count(r.stdout, `"state":"alive"`) == 3
	})
}

// TestListMachinesShowsRoles: who leads, who is a control machine, who needs a reboot.
func TestListMachinesShowsRoles(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "roles"})
	c.must("m2", "touch", "/run/reboot-required")
	c.eventually("the list says all", soon, func() (string, bool) {
		list := c.ctl("list-machines")
		return list, strings.Count(list, "leader\n") == 1 && strings.Count(list, "control\n") == 2 && strings.Count(list, "(needs a reboot)") == 1
	})
	if plan := c.ctl("machine", "reboot", "--needed", "--dry-run"); !strings.HasPrefix(plan, "1. m2:") || strings.Contains(plan, "2. ") {
		t.Errorf("to be rebooted as needed:\n%s", plan)
	}
}

// TestMachinesRebootByThemselves, each once, when their systems or an operator's file ask
// for it.
func TestMachinesRebootByThemselves(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "byitself", Config: "[Reboot]\nWhen=needed\nFile=/etc/reboot-please\n"})
	c.ctl("start", c.file("steady.service", sleeper("")))
	c.ctl("machine", "drain", "m3")
	c.must("m2", "touch", "/run/reboot-required")
	c.must("m3", "touch", "/etc/reboot-please")
	c.eventually("two machines were rebooted", 2*time.Minute, func() (string, bool) {
		return c.boots(), c.boots() == "m1 1, m2 2, m3 2"
	})
	c.eventually("all is over", soon, func() (string, bool) {
		list := c.try("list-machines", "--output=json").String()
		return list, !strings.Contains(list, `"reboot"`) && strings.Count(list, `"alive"`) == 3
	})
	c.steadily("the file that is left asks for no other reboot", 12*time.Second, c.placesAUnit, func() (string, bool) {
		return c.boots(), c.boots() == "m1 1, m2 2, m3 2"
	})
	c.becomeActive("steady.service")
	if list := c.ctl("list-machines"); strings.Count(list, "drain") != 1 {
		t.Errorf("m3 was drained by hand, and is to stay so:\n%s", list)
	}
}
