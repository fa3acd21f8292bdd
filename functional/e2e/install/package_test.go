package install

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestPackages installs the packages for Debian on machines that have nothing of ours, makes
// a cluster of them, and upgrades that from the last release, takes it back, and upgrades it
// again, while units run.
func TestPackages(t *testing.T) {
	cluster.TakeTurn(t)
	now := packaging.Pack(t, cluster.Bin, packaging.PresentVersion)
	last := packaging.Pack(t, packaging.LastRelease, packaging.LastVersion)
	docker := packDocker(t)
	c := cluster.Boot(t, lab.Options{Name: "package", Machines: 3, Bare: true})
	for _, m := range c.Running() {
		packaging.Clean(c, m)
		c.Bring(m, filepath.Base(now), now)
		c.Bring(m, "last", last)
		if said := c.Must(m, "dpkg", "--install", "/root/last"); !strings.Contains(said, "not in a cluster yet") {
			t.Errorf("%s: installed, and said only\n%s", m, said)
		}
		if state, _ := c.On(m, "systemctl", "is-active", "clusterd"); strings.TrimSpace(state) != "inactive" {
			t.Errorf("%s: installing made clusterd %s", m, state)
		}
		installDocker(c, m, docker)
	}
	refusesDockersOwn(c, "m1")
	keepsPodmansUnits(c, "m1")

	c.Must("m1", "sh", "-c", "clusterd init && systemctl enable --now clusterd")
	for _, m := range []string{"m2", "m3"} {
		token := c.Must("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
		c.Must(m, "sh", "-c", "clusterd join "+token+" && systemctl enable --now clusterd")
	}
	names := []string{"p1.service", "p2.service", "p3.service"}
	for _, name := range names {
		c.Ctl("start", c.File(name, cluster.Sleeper("")))
	}
	names = append(names, classicUnit(c, "hello-then"))
	stored := storeAllKinds(c)
	c.Eventually("all are control machines, on which commands may be typed", cluster.Soon, func() (string, bool) {
		seen := c.Ctl("list-machines", "--no-legend", "--fields", "member")
		return seen, strings.Count(seen, "true") == 3
	})
	was := packaging.Runs(c, names)
	wasStored := stored()
	order := c.Running()
	for i, version := range []string{filepath.Base(now), "last", filepath.Base(now)} {
		if i == 2 { // the second upgrade goes the other way round
			slices.Reverse(order)
			startHelpers(c, "m3")
		}
		for j, m := range order {
			whileTyping(c, order[(j+1)%len(order)], func() {
				if i == 0 && m == "m1" { // as the manual has it
					r := walkthrough.NewReader(t, c.Lab)
					r.Do(r.Steps("upgrade"))
				} else {
					c.Must(m, "dpkg", "--install", "/root/"+version)
				}
				c.AwaitAlive()
				if version == filepath.Base(now) {
					packaging.RunsNewPrograms(c, m)
				}
			})
		}
		if is := packaging.Runs(c, names); is != was {
			t.Errorf("after the change to %s\n%s\nbefore\n%s", version, is, was)
		}
		if is := stored(); is != wasStored {
			t.Errorf("stored after the change to %s\n%s\nbefore\n%s", version, is, wasStored)
		}
	}
	c.Must("m3", "systemctl", "is-active", "helped")
	c.Must("m3", "systemctl", "stop", "helped")
	obeysPolicy(c, "m3", filepath.Base(now))
	c.Ctl("machine", "uncordon", "m2")
	classicUnit(c, "hello-now")
	c.Must("m1", "nsrun-device", "version")
	c.Pipe("m1", []byte("services: {web: {image: busybox}}\n"), "mkdir /root/shop && cat >/root/shop/compose.yaml && clusterctl verify /root/shop")
	removePackages(c, now, names, was)
}

// startHelpers starts a container that needs the services for output, health checks and IPv6.
func startHelpers(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Must(machine, "systemd-run", "--quiet", "--unit=helped", "--service-type=notify", "--property=NotifyAccess=exec",
		"nsrun", "run", "--rm", "--init", "--health-cmd=true", "--publish=8734:80", "busybox", "sleep", "100000")
	c.Eventually("the helper services run", cluster.Soon, func() (string, bool) {
		seen, _ := c.On(machine, "systemctl", "is-active", "nsrun-output", "nsrun-health", "nsrun-proxy")
		return seen, slices.Equal(strings.Fields(seen), []string{"active", "active", "active"})
	})
}

// obeysPolicy installs a package where restarts are forbidden.
func obeysPolicy(c *cluster.Cluster, machine, file string) {
	c.Helper()
	c.Pipe(machine, []byte("#!/bin/sh\nexit 101\n"), "install /dev/stdin "+packaging.RestartPolicy)
	defer c.Must(machine, "rm", packaging.RestartPolicy)
	was := c.Identity(machine, "clusterd.service")
	said := c.Must(machine, "dpkg", "--install", "/root/"+file)
	if is := c.Identity(machine, "clusterd.service"); is != was || !strings.Contains(said, "policy-rc.d forbids restarting clusterd.service") {
		c.Errorf("clusterd was %s and is %s; dpkg said:\n%s", was, is, said)
	}
}

// keepsPodmansUnits installs a package with podman's service, where Debian 12 has it. That is
// the one in force, whichever package comes first; without it, the stand-in is back.
func keepsPodmansUnits(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Pipe(machine, []byte("Package: podman\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: a unit\n"),
		`cd /root && install -d -m 755 podman/DEBIAN podman/lib/systemd/system && cat >podman/DEBIAN/control &&
		printf '[Service]\nExecStart=/usr/bin/podman\n' >podman/lib/systemd/system/podman.service && dpkg-deb --build podman podman.pkg`)
	for _, step := range []struct{ command, program string }{
		{"dpkg --install /root/podman.pkg && systemctl daemon-reload", "/usr/bin/podman"},
		{"dpkg --remove nsrun-docker", "/usr/bin/podman"},
		{"dpkg --install /root/docker", "/usr/bin/podman"},
		{"dpkg --purge podman && systemctl daemon-reload && systemctl start podman.service", "/bin/true"},
	} {
		c.Must(machine, "sh", "-c", step.command)
		if unit := c.Must(machine, "systemctl", "cat", "podman.service"); !strings.Contains(unit, "ExecStart="+step.program) {
			c.Errorf("after %s, want %s in:\n%s", step.command, step.program, unit)
		}
	}
}

// removePackages removes and purges them on m3, while units run as they did.
func removePackages(c *cluster.Cluster, now string, names []string, was string) {
	c.Must("m3", "systemd-run", "--quiet", "--unit=stays", "--service-type=notify", "--property=NotifyAccess=exec",
		"nsrun", "run", "--name=stays", "busybox", "sleep", "100000")
	c.Ctl("start", c.File("pinned.service", cluster.Sleeper("")+"\n[X-Cluster]\nMachineID=m3\n"))
	const global = "hello-then.service"
	single := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == global })
	states := c.BecomeActive(append(single, "pinned.service")...)
	said := c.Must("m3", "sh", "-c", "dpkg --remove nsrun-docker clusterd 2>&1")
	if !strings.Contains(said, "go on until somebody stops them") || !strings.Contains(said, "will run twice") {
		c.Errorf("removed, and said only\n%s", said)
	}
	if strings.Contains(said, global) {
		c.Errorf("a global unit never runs twice on a machine, but the removal said\n%s", said)
	}
	for name, s := range states {
		runsTwice := s.Hostname == "m3" && name != "pinned.service"
		if strings.Contains(said, name) != runsTwice {
			c.Errorf("%s would run twice: %t, but the removal said\n%s", name, runsTwice, said)
		}
	}
	c.Must("m3", "systemctl", "stop", "pinned.service")
	c.Must("m3", "getent", "ahosts", "localhost")
	if rules := c.Must("m3", "ip", "rule"); strings.Contains(rules, "blackhole") {
		c.Errorf("the routing policy outlasts the package:\n%s", rules)
	}
	if is := strings.ReplaceAll(packaging.Runs(c, names), " machine away", ""); is != was {
		c.Errorf("after clusterd was removed from a machine\n%s\nbefore\n%s", is, was)
	}
	c.Must("m3", "env", "DEBIAN_FRONTEND=noninteractive", "dpkg", "--purge", "clusterd")
	c.Must("m3", "test", "-e", "/var/lib/clusterd/identity.json")
	if said := c.Must("m3", "dpkg", "--install", "/root/"+filepath.Base(now)); !strings.Contains(said, "clusterd is off") {
		c.Errorf("installed again, and said only\n%s", said)
	}
	said = c.Must("m3", "sh", "-c", "echo yes | DEBIAN_FRONTEND=teletype script -qec 'dpkg --purge clusterd' /dev/null")
	if _, code := c.On("m3", "test", "-e", "/var/lib/clusterd"); code == 0 || !strings.Contains(said, "[yes/no]") {
		c.Errorf("want a question at the purge, and no data after a yes:\n%s", said)
	}
	if _, code := c.On("m3", "sh", "-c", "ls /proc/$(systemctl show --value -p MainPID stays)/root/bin | grep -qx sleep"); code != 0 || !strings.Contains(said, "stays") {
		c.Errorf("want a container that runs to keep its files, and to be named:\n%s", said)
	}
}

// installDocker replaces what the lab has put in docker's place with the package.
func installDocker(c *cluster.Cluster, machine, file string) {
	c.Helper()
	c.Bring(machine, "docker", file)
	c.Must(machine, "sh", "-c", `cd /usr/lib/systemd/system && rm /usr/bin/docker docker.* podman.* && systemctl daemon-reload &&
		! command -v docker && ! systemctl cat docker.service && dpkg --install /root/docker`)
}

// refusesDockersOwn tries to install empty packages that have the names of docker's own.
func refusesDockersOwn(c *cluster.Cluster, machine string) {
	c.Helper()
	for _, name := range []string{"docker.io", "docker-cli", "docker-ce"} {
		control := "Package: " + name + "\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: empty\n"
		c.Pipe(machine, []byte(control), "cd /root && install -d -m 755 theirs/DEBIAN && cat >theirs/DEBIAN/control && dpkg-deb --build theirs theirs.pkg")
		if said, code := c.On(machine, "dpkg", "--install", "/root/theirs.pkg"); code == 0 || !strings.Contains(said, "nsrun-docker conflicts with "+name) {
			c.Errorf("want %s refused for a conflict; exit code %d:\n%s", name, code, said)
		}
	}
}

// classicUnit runs the busybox unit that was written for docker on all machines, under
// another name, and returns the unit's name.
func classicUnit(c *cluster.Cluster, name string) string {
	c.Helper()
	text, err := os.ReadFile("functional/testdata/fordocker.service")
	if err != nil {
		c.Fatal(err)
	}
	unit := name + ".service"
	c.Ctl("start", c.File(unit, strings.ReplaceAll(string(text), "busybox2", name)+"[X-Cluster]\nGlobal=yes\n"))
	for _, m := range c.Running() {
		c.Says(m, unit, "Hello World")
	}
	return unit
}

// storeAllKinds stores units in each state, a template and its
// instances, metadata, and a cordon. The function that it returns
// reads all that, by the released clusterctl, so that it is always printed in the same way.
func storeAllKinds(c *cluster.Cluster) (stored func() string) {
	c.Helper()
	old := c.With(packaging.LastRelease, "m1")
	old.Ctl("submit", c.File("kept-known.service", "# a comment\n"+cluster.Sleeper("")),
		c.File("kept@.service", cluster.Sleeper("Environment=I=%i\n")))
	old.Ctl("load", c.File("kept-loaded.service", cluster.Sleeper("[X-Cluster]\nMachineID=m3\n")))
	old.Ctl("scale", "kept@", "2")
	old.Ctl("machine", "set", "m1", "rack=7")
	old.Ctl("machine", "cordon", "m2")
	return func() string {
		c.Helper()
		return old.Ctl("list-unit-files", "--full", "--fields", "unit,hash,dstate,target,global", "kept*", "p?.service",
			"hello-*") +
			old.Ctl("cat", "kept-known", "kept-loaded", "kept@.service", "kept@2", "p1", "hello-then") +
			old.Ctl("list-machines", "--full", "--fields", "machine,hostname,ip,metadata,state")
	}
}

// whileTyping sets secrets and lists units on a machine for as long as do runs. Each command works or
// exits with 7. Afterwards they work again, and no secret that was set is lost.
func whileTyping(c *cluster.Cluster, machine string, do func()) {
	c.Helper()
	var stored []string
	unanswered := 0
	round := func() (said string, worked bool) {
		name := fmt.Sprintf("typed-%d", time.Now().UnixNano())
		for i, line := range []string{"clusterctl secret set " + name, "clusterctl list-units"} {
			var out bytes.Buffer
			code, err := c.Lab.Shell(c.Context(), machine, []string{"sh", "-c", line}, strings.NewReader("word"), &out, &out)
			if err != nil || code != 0 && code != 7 {
				c.Errorf("on %s: %s: want exit code 0 or 7, got %d, %v: %s", machine, line, code, err, &out)
			}
			if err != nil || code != 0 {
				unanswered++
				return out.String(), false
			}
			if i == 0 {
				stored = append(stored, name)
			}
		}
		return "", true
	}
	func() {
		var typist sync.WaitGroup
		done := make(chan struct{})
		defer typist.Wait() // also when do ends the test
		defer close(done)
		typist.Go(func() {
			for !c.Failed() {
				round()
				select {
				case <-done:
					return
				case <-time.After(200 * time.Millisecond):
				}
			}
		})
		do()
	}()
	c.Eventually("commands work again on "+machine, cluster.Soon, round)
	c.Logf("on %s: %d secrets set, %d commands without an answer", machine, len(stored), unanswered)
	listed := c.Must(machine, "clusterctl", "secret", "list")
	for _, name := range stored {
		if !strings.Contains(listed, name) {
			c.Errorf("the secret %s is lost", name)
		}
	}
}

// TestInstallElsewhere: units call the programs where PREFIX= put them, and a lab boots from there.
// A place that units can't name is refused.
func TestInstallElsewhere(t *testing.T) {
	cluster.TakeTurn(t)
	install := func(prefix string) (dir, said string, err error) {
		dir = filepath.Join(t.TempDir(), "stage")
		out, err := exec.CommandContext(t.Context(), "make", "-s", "install", "DESTDIR="+dir,
			"PREFIX="+prefix).CombinedOutput()
		return dir, string(out), err
	}
	dir, said, err := install("/opt/clusterd")
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	if text, err := os.ReadFile(filepath.Join(dir,
		"opt/clusterd/lib/systemd/system/clusterd.service")); !strings.Contains(string(text),
		"ExecStart=/opt/clusterd/bin/clusterd\n") {
		t.Errorf("the unit calls another program, %v:\n%s", err, text)
	}
	c := cluster.Boot(t, lab.Options{Name: "prefix", Machines: 1, Bin: filepath.Join(dir, "opt/clusterd/bin")})
	c.Must("m1", "systemctl", "start", "clusterd-names.service")
	for _, prefix := range []string{"", "opt", "/my programs"} {
		dir, said, err := install(prefix)
		if _, made := os.Stat(dir); err == nil || made == nil || !strings.Contains(said, "write it as PREFIX=/usr/local") {
			t.Errorf("PREFIX=%s: %v, %s", prefix, err, said)
		}
	}
}

// TestDockersLink: the link in the package has the mode that links have.
func TestDockersLink(t *testing.T) {
	cluster.TakeTurn(t)
	out, err := exec.CommandContext(t.Context(), "dpkg-deb", "--contents", packDocker(t)).CombinedOutput()
	isLink := func(line string) bool {
		return strings.HasPrefix(line, "lrwxrwxrwx") && strings.HasSuffix(line, "/usr/bin/docker -> nsrun")
	}
	if err != nil || !slices.ContainsFunc(strings.Split(string(out), "\n"), isLink) {
		t.Errorf("want /usr/bin/docker as lrwxrwxrwx, got %v:\n%s", err, out)
	}
}

// packDocker makes the package nsrun-docker, and returns the deb. The rpm is beside it.
func packDocker(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	stage := filepath.Join(dir, "stage")
	cluster.RunHere(t, "make", "-s", "install-docker", "DESTDIR="+stage)
	cluster.RunHere(t, "make", "-s", "pack", "PACKAGE=nsrun-docker", "ARCH=all", "FORMATS=deb rpm",
		"PACKAGE_VERSION="+packaging.PresentVersion, "STAGE="+stage, "TO="+dir)
	return filepath.Join(dir, "nsrun-docker_"+packaging.PresentVersion+"_all.deb")
}
