package functional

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

	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// TestPackages installs the packages for Debian on machines that have nothing of ours, makes
// a cluster of them, and upgrades that from the last release, takes it back, and upgrades it
// again, while units run.
func TestPackages(t *testing.T) {
	takeTurn(t)
	now := pack(t, bin, presentVersion)
	last := pack(t, lastRelease, lastVersion)
	docker := packDocker(t)
	c := ownCluster(t, lab.Options{Name: "package", Machines: 3, Bare: true})
	for _, m := range c.running() {
		c.clean(m)
		c.bring(m, filepath.Base(now), now)
		c.bring(m, "last", last)
		if said := c.must(m, "dpkg", "--install", "/root/last"); !strings.Contains(said, "not in a cluster yet") {
			t.Errorf("%s: installed, and said only\n%s", m, said)
		}
		if state, _ := c.on(m, "systemctl", "is-active", "clusterd"); strings.TrimSpace(state) != "inactive" {
			t.Errorf("%s: installing made clusterd %s", m, state)
		}
		c.installDocker(m, docker)
	}
	c.refusesDockersOwn("m1")
	c.keepsPodmansUnits("m1")

	c.must("m1", "sh", "-c", "clusterd init && systemctl enable --now clusterd")
	for _, m := range []string{"m2", "m3"} {
		token := c.must("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
		c.must(m, "sh", "-c", "clusterd join "+token+" && systemctl enable --now clusterd")
	}
	names := []string{"p1.service", "p2.service", "p3.service"}
	for _, name := range names {
		c.ctl("start", c.file(name, sleeper("")))
	}
	names = append(names, c.classicUnit("hello-then"))
	stored := c.storeAllKinds()
	c.eventually("all are control machines, on which commands may be typed", soon, func() (string, bool) {
		seen := c.ctl("list-machines", "--no-legend", "--fields", "member")
		return seen, strings.Count(seen, "true") == 3
	})
	was, wasStored := c.runs(names), stored()
	order := c.running()
	for i, version := range []string{filepath.Base(now), "last", filepath.Base(now)} {
		if i == 2 { // the second upgrade goes the other way round
			slices.Reverse(order)
			c.startHelpers("m3")
		}
		for j, m := range order {
			c.whileTyping(order[(j+1)%len(order)], func() {
				if i == 0 && m == "m1" { // as the manual has it
					r := newReader(t, c.lab)
					r.do(r.steps("upgrade"))
				} else {
					c.must(m, "dpkg", "--install", "/root/"+version)
				}
				c.awaitAlive()
				if version == filepath.Base(now) {
					c.runsNewPrograms(m)
				}
			})
		}
		if is := c.runs(names); is != was {
			t.Errorf("after the change to %s\n%s\nbefore\n%s", version, is, was)
		}
		if is := stored(); is != wasStored {
			t.Errorf("stored after the change to %s\n%s\nbefore\n%s", version, is, wasStored)
		}
	}
	c.must("m3", "systemctl", "is-active", "helped")
	c.must("m3", "systemctl", "stop", "helped")
	c.obeysPolicy("m3", filepath.Base(now))
	c.ctl("machine", "uncordon", "m2")
	c.classicUnit("hello-now")
	c.must("m1", "nsrun-device", "version")
	c.pipe("m1", []byte("services: {web: {image: busybox}}\n"), "mkdir /root/shop && cat >/root/shop/compose.yaml && clusterctl verify /root/shop")
	c.removePackages(now, names, was)
}

// startHelpers starts a container that needs the services for output, health checks and IPv6.
func (c *cluster) startHelpers(machine string) {
	c.Helper()
	c.must(machine, "systemd-run", "--quiet", "--unit=helped", "--service-type=notify", "--property=NotifyAccess=exec",
		"nsrun", "run", "--rm", "--init", "--health-cmd=true", "--publish=8734:80", "busybox", "sleep", "100000")
	c.eventually("the helper services run", soon, func() (string, bool) {
		seen, _ := c.on(machine, "systemctl", "is-active", "nsrun-output", "nsrun-health", "nsrun-proxy")
		return seen, slices.Equal(strings.Fields(seen), []string{"active", "active", "active"})
	})
}

// runsNewPrograms waits until no service of ours runs a program that was replaced. An upgrade
// leaves the tunnel and the owners of floating addresses alone: their restart would interrupt traffic.
func (c *cluster) runsNewPrograms(machine string) {
	c.Helper()
	c.eventually("services on "+machine+" run the new programs", soon, func() (string, bool) {
		programs := c.must(machine, "sh", "-c", `for unit in $(systemctl show --value -p Id 'nsrun-*.service' 'clusterd*.service'); do
			case $unit in clusterd-tunnel.service | nsrun-address@*) continue; esac
			echo $unit $(readlink /proc/$(systemctl show --value -p MainPID $unit)/exe)
		done`)
		return programs, !strings.Contains(programs, "(deleted)") && strings.Contains(programs, "/usr/bin/clusterd")
	})
}

// restartPolicy may forbid packages to restart services. Machines inherit it from a host that is
// a container image.
const restartPolicy = "/usr/sbin/policy-rc.d"

// obeysPolicy installs a package where restarts are forbidden.
func (c *cluster) obeysPolicy(machine, file string) {
	c.Helper()
	c.pipe(machine, []byte("#!/bin/sh\nexit 101\n"), "install /dev/stdin "+restartPolicy)
	defer c.must(machine, "rm", restartPolicy)
	was := c.identity(machine, "clusterd.service")
	said := c.must(machine, "dpkg", "--install", "/root/"+file)
	if is := c.identity(machine, "clusterd.service"); is != was || !strings.Contains(said, "policy-rc.d forbids restarting clusterd.service") {
		c.Errorf("clusterd was %s and is %s; dpkg said:\n%s", was, is, said)
	}
}

// keepsPodmansUnits installs a package with podman's service, where Debian 12 has it. That is
// the one in force, whichever package comes first; without it, the stand-in is back.
func (c *cluster) keepsPodmansUnits(machine string) {
	c.Helper()
	c.pipe(machine, []byte("Package: podman\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: a unit\n"),
		`cd /root && install -d -m 755 podman/DEBIAN podman/lib/systemd/system && cat >podman/DEBIAN/control &&
		printf '[Service]\nExecStart=/usr/bin/podman\n' >podman/lib/systemd/system/podman.service && dpkg-deb --build podman podman.pkg`)
	for _, step := range []struct{ command, program string }{
		{"dpkg --install /root/podman.pkg && systemctl daemon-reload", "/usr/bin/podman"},
		{"dpkg --remove nsrun-docker", "/usr/bin/podman"},
		{"dpkg --install /root/docker", "/usr/bin/podman"},
		{"dpkg --purge podman && systemctl daemon-reload && systemctl start podman.service", "/bin/true"},
	} {
		c.must(machine, "sh", "-c", step.command)
		if unit := c.must(machine, "systemctl", "cat", "podman.service"); !strings.Contains(unit, "ExecStart="+step.program) {
			c.Errorf("after %s, want %s in:\n%s", step.command, step.program, unit)
		}
	}
}

// removePackages removes and purges them on m3, while units run as they did.
func (c *cluster) removePackages(now string, names []string, was string) {
	c.must("m3", "systemd-run", "--quiet", "--unit=stays", "--service-type=notify", "--property=NotifyAccess=exec", "nsrun", "run", "--name=stays", "busybox", "sleep", "100000")
	c.ctl("start", c.file("pinned.service", sleeper("")+"\n[X-Cluster]\nMachineID=m3\n"))
	const global = "hello-then.service"
	single := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == global })
	states := c.becomeActive(append(single, "pinned.service")...)
	said := c.must("m3", "sh", "-c", "dpkg --remove nsrun-docker clusterd 2>&1")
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
	c.must("m3", "systemctl", "stop", "pinned.service")
	c.must("m3", "getent", "ahosts", "localhost")
	if rules := c.must("m3", "ip", "rule"); strings.Contains(rules, "blackhole") {
		c.Errorf("the routing policy outlasts the package:\n%s", rules)
	}
	if is := strings.ReplaceAll(c.runs(names), " machine away", ""); is != was {
		c.Errorf("after clusterd was removed from a machine\n%s\nbefore\n%s", is, was)
	}
	c.must("m3", "env", "DEBIAN_FRONTEND=noninteractive", "dpkg", "--purge", "clusterd")
	c.must("m3", "test", "-e", "/var/lib/clusterd/identity.json")
	if said := c.must("m3", "dpkg", "--install", "/root/"+filepath.Base(now)); !strings.Contains(said, "clusterd is off") {
		c.Errorf("installed again, and said only\n%s", said)
	}
	said = c.must("m3", "sh", "-c", "echo yes | DEBIAN_FRONTEND=teletype script -qec 'dpkg --purge clusterd' /dev/null")
	if _, code := c.on("m3", "test", "-e", "/var/lib/clusterd"); code == 0 || !strings.Contains(said, "[yes/no]") {
		c.Errorf("want a question at the purge, and no data after a yes:\n%s", said)
	}
	if _, code := c.on("m3", "sh", "-c", "ls /proc/$(systemctl show --value -p MainPID stays)/root/bin | grep -qx sleep"); code != 0 || !strings.Contains(said, "stays") {
		c.Errorf("want a container that runs to keep its files, and to be named:\n%s", said)
	}
}

// installDocker replaces what the lab has put in docker's place with the package.
func (c *cluster) installDocker(machine, file string) {
	c.Helper()
	c.bring(machine, "docker", file)
	c.must(machine, "sh", "-c", `cd /usr/lib/systemd/system && rm /usr/bin/docker docker.* podman.* && systemctl daemon-reload &&
		! command -v docker && ! systemctl cat docker.service && dpkg --install /root/docker`)
}

// refusesDockersOwn tries to install empty packages that have the names of docker's own.
func (c *cluster) refusesDockersOwn(machine string) {
	c.Helper()
	for _, name := range []string{"docker.io", "docker-cli", "docker-ce"} {
		control := "Package: " + name + "\nVersion: 1\nArchitecture: all\nMaintainer: nobody\nDescription: empty\n"
		c.pipe(machine, []byte(control), "cd /root && install -d -m 755 theirs/DEBIAN && cat >theirs/DEBIAN/control && dpkg-deb --build theirs theirs.pkg")
		if said, code := c.on(machine, "dpkg", "--install", "/root/theirs.pkg"); code == 0 || !strings.Contains(said, "nsrun-docker conflicts with "+name) {
			c.Errorf("want %s refused for a conflict; exit code %d:\n%s", name, code, said)
		}
	}
}

// classicUnit runs the busybox unit that was written for docker on all machines, under
// another name, and returns the unit's name.
func (c *cluster) classicUnit(name string) string {
	c.Helper()
	text, err := os.ReadFile("testdata/fordocker.service")
	if err != nil {
		c.Fatal(err)
	}
	unit := name + ".service"
	c.ctl("start", c.file(unit, strings.ReplaceAll(string(text), "busybox2", name)+"[X-Cluster]\nGlobal=yes\n"))
	for _, m := range c.running() {
		c.says(m, unit, "Hello World")
	}
	return unit
}

// storeAllKinds stores units in each state, a template and its
// instances, metadata, and a cordon. The function that it returns
// reads all that, by the released clusterctl, so that it is always printed in the same way.
func (c *cluster) storeAllKinds() (stored func() string) {
	c.Helper()
	old := c.with(lastRelease, "m1")
	old.ctl("submit", c.file("kept-known.service", "# a comment\n"+sleeper("")), c.file("kept@.service", sleeper("Environment=I=%i\n")))
	old.ctl("load", c.file("kept-loaded.service", sleeper("[X-Cluster]\nMachineID=m3\n")))
	old.ctl("scale", "kept@", "2")
	old.ctl("machine", "set", "m1", "rack=7")
	old.ctl("machine", "cordon", "m2")
	return func() string {
		c.Helper()
		return old.ctl("list-unit-files", "--full", "--fields", "unit,hash,dstate,target,global", "kept*", "p?.service", "hello-*") +
			old.ctl("cat", "kept-known", "kept-loaded", "kept@.service", "kept@2", "p1", "hello-then") +
			old.ctl("list-machines", "--full", "--fields", "machine,hostname,ip,metadata,state")
	}
}

// whileTyping sets secrets and lists units on a machine for as long as do runs. Each command works or
// exits with 7. Afterwards they work again, and no secret that was set is lost.
func (c *cluster) whileTyping(machine string, do func()) {
	c.Helper()
	var stored []string
	unanswered := 0
	round := func() (said string, worked bool) {
		name := fmt.Sprintf("typed-%d", time.Now().UnixNano())
		for i, line := range []string{"clusterctl secret set " + name, "clusterctl list-units"} {
			var out bytes.Buffer
			code, err := c.lab.Shell(c.Context(), machine, []string{"sh", "-c", line}, strings.NewReader("word"), &out, &out)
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
	c.eventually("commands work again on "+machine, soon, round)
	c.Logf("on %s: %d secrets set, %d commands without an answer", machine, len(stored), unanswered)
	listed := c.must(machine, "clusterctl", "secret", "list")
	for _, name := range stored {
		if !strings.Contains(listed, name) {
			c.Errorf("the secret %s is lost", name)
		}
	}
}

// TestInstallElsewhere: units call the programs where PREFIX= put them, and a lab boots from there.
// A place that units can't name is refused.
func TestInstallElsewhere(t *testing.T) {
	takeTurn(t)
	install := func(prefix string) (dir, said string, err error) {
		dir = filepath.Join(t.TempDir(), "stage")
		out, err := exec.CommandContext(t.Context(), "make", "-s", "-C", "..", "install", "DESTDIR="+dir, "PREFIX="+prefix).CombinedOutput()
		return dir, string(out), err
	}
	dir, said, err := install("/opt/clusterd")
	if err != nil {
		t.Fatalf("%v\n%s", err, said)
	}
	if text, err := os.ReadFile(filepath.Join(dir, "opt/clusterd/lib/systemd/system/clusterd.service")); !strings.Contains(string(text), "ExecStart=/opt/clusterd/bin/clusterd\n") {
		t.Errorf("the unit calls another program, %v:\n%s", err, text)
	}
	c := ownCluster(t, lab.Options{Name: "prefix", Machines: 1, Bin: filepath.Join(dir, "opt/clusterd/bin")})
	c.must("m1", "systemctl", "start", "clusterd-names.service")
	for _, prefix := range []string{"", "opt", "/my programs"} {
		dir, said, err := install(prefix)
		if _, made := os.Stat(dir); err == nil || made == nil || !strings.Contains(said, "write it as PREFIX=/usr/local") {
			t.Errorf("PREFIX=%s: %v, %s", prefix, err, said)
		}
	}
}

// TestDockersLink: the link in the package has the mode that links have.
func TestDockersLink(t *testing.T) {
	takeTurn(t)
	out, err := exec.CommandContext(t.Context(), "dpkg-deb", "--contents", packDocker(t)).CombinedOutput()
	isLink := func(line string) bool {
		return strings.HasPrefix(line, "lrwxrwxrwx") && strings.HasSuffix(line, "/usr/bin/docker -> nsrun")
	}
	if err != nil || !slices.ContainsFunc(strings.Split(string(out), "\n"), isLink) {
		t.Errorf("want /usr/bin/docker as lrwxrwxrwx, got %v:\n%s", err, out)
	}
}

// pack makes a package of bin or of lastRelease, and returns its file. The variables are for make.
func pack(t *testing.T, programs, version string, variables ...string) string {
	t.Helper()
	needs.Built(t, "../bin/nfpm", "bin/nfpm")
	dir := t.TempDir()
	stage := filepath.Join(dir, "stage")
	tree := []string{"-s", "-C", ".."}
	if programs != bin {
		tree = []string{"-s", "-C", builtRelease(t, programs+packagingSuffix), "BIN=" + builtRelease(t, programs)}
	}
	runMake := func(args ...string) { runHere(t, "make", slices.Concat(tree, args, variables)...) }
	runMake("install-clusterd", "DESTDIR="+stage)
	runMake("pack", "PACKAGE=clusterd", "ARCH=amd64", "FORMATS=deb", "COMPRESSION=zstd:1",
		"PACKAGE_VERSION="+version, "STAGE="+stage, "TO="+dir)
	return filepath.Join(dir, "clusterd_"+version+"_amd64.deb")
}

// packDocker makes the package nsrun-docker, and returns the deb. The rpm is beside it.
func packDocker(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	stage := filepath.Join(dir, "stage")
	runHere(t, "make", "-s", "-C", "..", "install-docker", "DESTDIR="+stage)
	runHere(t, "make", "-s", "-C", "..", "pack", "PACKAGE=nsrun-docker", "ARCH=all", "FORMATS=deb rpm",
		"PACKAGE_VERSION="+presentVersion, "STAGE="+stage, "TO="+dir)
	return filepath.Join(dir, "nsrun-docker_"+presentVersion+"_all.deb")
}

// runHere runs a command on the host; it must succeed.
func runHere(t testing.TB, name string, args ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
}

// clean takes from a machine what the lab brought, and makes it know the host's packages,
// except ours.
func (c *cluster) clean(machine string) {
	c.Helper()
	known, err := exec.CommandContext(c.Context(), "tar", "-C", filepath.Join("/", *system), "-c", "var/lib/dpkg").Output()
	if err != nil {
		c.Fatal(err)
	}
	c.pipe(machine, known, `tar -x -C / && rm -f `+restartPolicy+` /usr/bin/clusterd /usr/bin/clusterctl* /usr/bin/nsrun* /etc/systemd/system/clusterd* /run/systemd/system/clusterd* &&
		sed -Ei '/^Package: (clusterd|nsrun-docker|podman)$/,/^$/d' /var/lib/dpkg/status && rm -f /var/lib/dpkg/info/podman.* /var/lib/dpkg/info/clusterd.* /var/lib/dpkg/info/nsrun-docker.* &&
		systemctl daemon-reload && ! command -v clusterd`)
}

// bring puts a file into a machine's /root.
func (c *cluster) bring(machine, name, file string) {
	c.Helper()
	content, err := os.ReadFile(file)
	if err != nil {
		c.Fatal(err)
	}
	c.pipe(machine, content, "cat >/root/"+name)
}

// pipe runs a script on a machine, and gives it something to read.
func (c *cluster) pipe(machine string, in []byte, script string) {
	c.Helper()
	var out bytes.Buffer
	code, err := c.lab.Shell(c.Context(), machine, []string{"sh", "-c", script}, bytes.NewReader(in), &out, &out)
	if err != nil || code != 0 {
		c.Fatalf("on %s: %s: exit code %d, %v: %s", machine, script, code, err, &out)
	}
}
