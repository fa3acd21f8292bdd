package upgrades

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestUpgradeStopsNothing and the next test upgrade a cluster machine by machine, each in another
// order, while units of all kinds run. No unit is started again or lost. The old and the new
// clusterctl, each at a machine of the other release, do what the old one did in the old cluster.
func TestUpgradeStopsNothing(t *testing.T) {
	upgradeAll(releasedCluster(t, "d14fi"), true)
}

func TestUpgradeStopsNothingControlMachinesLast(t *testing.T) {
	upgradeAll(releasedCluster(t, "d14la"), false)
}

func releasedCluster(t *testing.T, name string) *cluster.Cluster {
	t.Helper()
	cluster.TakeTurn(t)
	return cluster.Boot(t, lab.Options{Name: name, Machines: 4, Bin: packaging.BuiltRelease(t, packaging.LastRelease)})
}

// upgradeAll upgrades control machines and the others in either order.
func upgradeAll(c *cluster.Cluster, controlFirst bool) {
	old := c.With(packaging.LastRelease, "m1")
	before := converse(old)
	names := append(oldUnits(old), unitWithData(old))
	old.Ctl(setOfOne(c, "1")...)
	old.Ctl(setOfOne(c, "2")...)
	was := packaging.Runs(c, names)
	control, leader, err := controlplane.Members(c, "m1")
	if err != nil || leader == "" {
		c.Fatalf("want a leader; seen: %q, %v", leader, err)
	}
	plain := slices.DeleteFunc(c.Running(), func(m string) bool { return slices.Contains(control, m) })
	stillWorks := oldCertificate(c, control[0])
	c.With("", leader).Ctl("rebalance", "--dry-run")
	if said := c.With("", leader).Ctl("status", "--full"); !strings.Contains(said, "the loss of ") {
		c.Errorf("status does not say what a cluster with an old leader survives:\n%s", said)
	}
	// The leader last, so that an old engine leads new agents for as long as can be.
	control = append(slices.DeleteFunc(control, func(m string) bool { return m == leader }), leader)
	order := slices.Concat(plain, control)
	if controlFirst {
		order = slices.Concat(control, plain)
	}
	for _, machine := range order {
		if machine == leader && !controlFirst { // the last server that takes new definitions
			sameAnswers(c, "the new clusterctl at the old leader", before, converse(c.With(cluster.Bin, leader)))
		}
		packaging.Upgrade(c, machine)
		c.Eventually("after the upgrade of "+machine+" all is as it was", cluster.Soon, func() (string, bool) {
			now := packaging.Runs(c, names)
			return "before:\n" + was + "\nnow:\n" + now, now == was
		})
	}
	sameAnswers(c, "the old clusterctl after the upgrade", before, converse(c.With(packaging.LastRelease, leader)))
	sameAnswers(c, "the new clusterctl after the upgrade", before, converse(c.With(cluster.Bin, leader)))
	c.Steadily("all is as it was", 5*time.Second, c.PlacesAUnit, func() (string, bool) {
		now := packaging.Runs(c, names)
		return "before:\n" + was + "\nnow:\n" + now, now == was
	})
	stillWorks()
	c.Ctl("restart", "d14-plain", "d14-docker", "d14-box", "d14@1")
	c.Active("d14-plain.service", "d14-docker.service", "d14-box.service", "d14@1.service")
	c.Ctl("restart", "d14-data")
	if got := c.Ctl("exec", "d14-data", "cat", "/data/log"); got != "two word\ntwo word\n" {
		c.Errorf("its volume has %q; want a line of each start, with its file and its secret", got)
	}
	c.Ctl(setOfOne(c, "3")...)
	c.Ctl("rollback", "--set", "older")
	if got := c.Ctl("cat", "in-set"); !strings.Contains(got, "VERSION=2") {
		c.Errorf("after the rollback, the unit of an application from before the upgrade is:\n%s", got)
	}
	c.Ctl("destroy", "--set", "older")
	c.Ctl("destroy", "d14*")
	c.Eventually("nothing is left of them on any machine", cluster.Soon, func() (string, bool) {
		var left string
		for _, m := range c.Running() {
			left += c.Must(m, "sh", "-c", "ls /run/systemd/system | grep d14 || true; nsrun ps -q")
		}
		return left, left == ""
	})
}

// oldCertificate makes a control machine issue an operator's certificate. The function it
// returns checks that the certificate works, until it is revoked.
func oldCertificate(c *cluster.Cluster, machine string) (stillWorks func()) {
	c.Helper()
	c.Must(machine, "sh", "-c", "mkdir /root/d14 && cd /root/d14 && clusterd operator ada --role admin >said")
	restart := func() (string, int) {
		return c.On(machine, "sh", "-c", `cd /root/d14 && clusterctl --endpoint "$(sed -n 's/^ *Endpoint=//p' said)" \
			--cert ada.crt --key ada.key --ca ada-ca.crt restart d14-plain`)
	}
	return func() {
		c.Helper()
		if out, code := restart(); code != 0 {
			c.Errorf("with a certificate of before: exit code %d, %s", code, out)
		}
		c.Ctl("operator", "revoke", "ada")
		if out, code := restart(); code != 5 || !strings.Contains(out, "revoked") {
			c.Errorf("with a revoked certificate: want exit code 5, got %d, %s", code, out)
		}
	}
}

// setOfOne returns the command that applies a version of a set with one unit.
func setOfOne(c *cluster.Cluster, version string) []string {
	return []string{"apply", "--yes", "--set", "older",
		c.File("in-set.service", cluster.Brief("Environment=VERSION="+version+"\n"))}
}

// oldUnits starts a unit of each kind.
func oldUnits(c *cluster.Cluster) (names []string) {
	c.Helper()
	once := func(file string) string { return "ExecStart=/bin/sh -c 'echo ran >>/var/tmp/" + file + "'\n" }
	c.Ctl("submit", c.File("d14@.service", cluster.Sleeper("")))
	c.Ctl("load", c.File("d14-tick.service", "[Service]\nType=oneshot\n"+once("d14-tick")))
	c.Ctl("start", "d14@1", "d14@2", "d14@3",
		c.File("d14-plain.service", cluster.Sleeper("")),
		c.File("d14-global.service", cluster.Sleeper("[X-Cluster]\nGlobal=yes\n")),
		c.File("d14-docker.service", `[Unit]
Requires=docker.service
After=docker.service
[Service]
ExecStartPre=-/usr/bin/docker rm -f d14
ExecStart=/usr/bin/docker run --name d14 -p 8714:80 busybox httpd -f
ExecStop=/usr/bin/docker stop -t 1 d14
`),
		c.File("d14-box.service", "[Container]\nImage=busybox\nExec=sleep infinity\nStopTimeout=1\nVolume=d14:/data\n"),
		c.File("d14-state.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\n"+once("d14-state")),
		c.File("d14-job.service", "[Service]\nType=oneshot\n"+once("d14-job")),
		c.File("d14-tick.timer", "[Timer]\nOnCalendar=*-*-* *:*:00/2\nAccuracySec=100ms\n[X-Cluster]\n"+
			"MachineOf=d14-tick.service\n"))
	for _, u := range c.Units("d14*") {
		names = append(names, u.Name)
	}
	if len(names) != 11 {
		c.Fatalf("want 11 units; seen:\n%s", cluster.Summary(c.Units("d14*")))
	}
	return names
}

// unitWithData starts a container in its second version, with a file, a secret and a health
// check. Each start adds a line to its volume.
func unitWithData(c *cluster.Cluster) string {
	c.Helper()
	c.SetSecret("d14-data", "word")
	for _, version := range []struct{ conf, log string }{{"one", "/dev/null"}, {"two", "/data/log"}} {
		dir := c.DirWith(map[string]string{"conf": version.conf + " ", "d14-data.container": `[Container]
Image=busybox
Volume=./conf:/etc/conf:ro
Volume=d14-data:/data
Secret=d14-data
Exec=sh -c '{ cat /etc/conf /run/secrets/d14-data; echo; } >>` + version.log + `; touch /up; exec sleep infinity'
HealthCmd=test -e /up
HealthInterval=1s
Notify=healthy
StopTimeout=1
[X-Cluster]
UpdateSettle=0
`})
		c.Ctl("start", "--replace", filepath.Join(dir, "d14-data.container"))
	}
	return "d14-data.service"
}

// step is a command of a conversation with a cluster, and what came of it.
type step struct {
	command string
	code    int
	stdout  string
}

// converse does what scripts do with the cluster: commands of the released
// version, on units of its own that it destroys at the end.
func converse(c *cluster.Cluster) []step {
	c.Helper()
	here := "\n[X-Cluster]\nMachineID=m4\n"
	text := func(v string) string { return cluster.Sleeper("Environment=V=" + v + here) }
	one := c.DirWith(map[string]string{"talk.service": text("1")})
	two := c.DirWith(map[string]string{"talk.service": text("2")})
	three := c.DirWith(map[string]string{"talk.service": text("3")})
	others := c.DirWith(map[string]string{
		"talk@.service": text("%i"), "talk-bad.service": "[Service]\nType=exec\nExecStart=/bin/false\n" +
			"ExecStartPre=/bin/false\n" + here,
		"talk-nowhere.service": cluster.Sleeper("[X-Cluster]\nMachineMetadata=moon=yes\n"),
		"talk-wrong.service":   "ExecStart=/bin/true\n",
	})
	var all []step
	say := func(dir, command string) {
		r := c.TryIn(dir, strings.Fields(command)...)
		all = append(all, step{command, r.Code, r.Stdout})
	}
	for _, s := range []struct{ dir, command string }{
		{one, "submit talk.service"}, {one, "submit talk.service"}, {two, "submit ./talk.service"},
		{two, "start ./talk.service"},
		{one, "status talk"}, {one, "start talk"}, {one, "status talk"}, {one, "cat talk"}, {one, "list-units --output=json talk*"},
		{two, "start --replace ./talk.service"}, {two, "cat talk"}, {three, "submit --replace ./talk.service"}, {three, "cat talk.service"},
		{one, "list-units --no-legend --fields unit,hostname,target,desc talk*"}, {one, "explain talk"},
		{one, "stop talk"}, {one, "stop talk"}, {one, "status talk"}, {one, "restart talk"}, {one, "unload talk"}, {one, "list-unit-files --no-legend talk*"},
		{others, "submit talk@.service"}, {one, "scale talk@ 3"}, {one, "scale talk@"}, {one, "scale talk@ 1"}, {one, "list-units --no-legend talk@*"},
		{others, "start talk-bad.service"}, {others, "start talk-nowhere.service --timeout 30s"}, {one, "explain talk-nowhere"}, {others, "start talk-wrong.service"},
		{one, "list-units --output=json talk*"}, {one, "start talk-unknown"}, {one, "stop talk-unknown"},
		{one, "cat talk-unknown"}, {one, "start --no-such-flag"},
		{one, "destroy talk*"}, {one, "destroy talk"}, {one, "list-units --no-legend talk*"},
	} {
		say(s.dir, s.command)
	}
	return all
}

// passing is what differs from one run to the next, and the name that a message has for a machine.
var passing = regexp.MustCompile(` on (m\d\b|[0-9a-f]{8}\.\.\./[0-9.]+)|[0-9a-f]{8}\.\.\./[0-9.]+|[0-9a-f]{32}\b`)

// sameAnswers fails where a script would notice that the cluster isn't the one it
// was written for. JSON may have more fields than it had.
func sameAnswers(t testing.TB, what string, before, now []step) {
	t.Helper()
	for i, b := range before {
		var old, new any
		n := now[i]
		same := b.code == n.code
		switch {
		case strings.HasPrefix(b.command, "status"): // systemctl's, with times and numbers
			old = firstLine(b.stdout)
			new = firstLine(n.stdout)
		case json.Unmarshal([]byte(b.stdout), &old) != nil || json.Unmarshal([]byte(n.stdout), &new) != nil:
			old = lasting(b.stdout)
			new = lasting(n.stdout)
		}
		if missing := lacks(old, new, ""); !same || missing != "" {
			t.Errorf("%s: clusterctl %s: %s\nexit code %d, was %d; it printed\n%s\nand before\n%s", what, b.command, missing, n.code, b.code, n.stdout, b.stdout)
		}
	}
}

// lasting is what a command prints, without what passes, in an order that doesn't
// depend on which unit was done first.
func lasting(printed string) string {
	lines := strings.SplitAfter(passing.ReplaceAllString(printed, "…"), "\n")
	slices.Sort(lines)
	return strings.Join(lines, "")
}

func firstLine(s string) string {
	first, _, _ := strings.Cut(s, "\n")
	return first
}

// lacks names what the new value hasn't got of the old; of values that pass, such
// as a PID, only the kind counts.
func lacks(old, new any, at string) string {
	switch old := old.(type) {
	case map[string]any:
		now, _ := new.(map[string]any)
		for key, value := range old {
			passing := []string{"machine", "mainPID", "mainStarted", "since", "changed", "revision", "done"}
			if slices.Contains(passing, key) && fmt.Sprintf("%T", value) == fmt.Sprintf("%T", now[key]) {
				continue
			}
			if missing := lacks(value, now[key], at+"."+key); missing != "" {
				return missing
			}
		}
		return ""
	case []any:
		now, _ := new.([]any)
		if len(now) != len(old) {
			return fmt.Sprintf("%s has %d, not %d", at, len(now), len(old))
		}
		for i := range old {
			if missing := lacks(old[i], now[i], fmt.Sprintf("%s[%d]", at, i)); missing != "" {
				return missing
			}
		}
		return ""
	}
	if old != new {
		return fmt.Sprintf("%s is %q, was %q", at, new, old)
	}
	return ""
}
