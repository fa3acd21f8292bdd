package functional

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// TestPackages installs the package for Debian on machines that have nothing of ours, makes
// a cluster of them, and upgrades and downgrades that while units run.
func TestPackages(t *testing.T) {
	t.Parallel()
	now, then := pack(t, bin, "0.2.0"), pack(t, released, "0.1.0")
	c := ownCluster(t, lab.Options{Name: "package", Machines: 3, Bare: true})
	for _, m := range c.running() {
		c.clean(m)
		c.bring(m, filepath.Base(now), now)
		c.bring(m, "then", then)
		if said := c.must(m, "dpkg", "--install", "/root/then"); !strings.Contains(said, "not in a cluster yet") {
			t.Errorf("%s: installed, and said only\n%s", m, said)
		}
		if state, _ := c.on(m, "systemctl", "is-active", "clusterd"); strings.TrimSpace(state) != "inactive" {
			t.Errorf("%s: installing made clusterd %s", m, state)
		}
	}

	c.must("m1", "sh", "-c", "clusterd init && systemctl enable --now clusterd")
	for _, m := range []string{"m2", "m3"} {
		var token string
		c.eventually("a token is made", soon, func() (string, bool) { // the released version doesn't wait for the registry
			said, code := c.on("m1", "sh", "-c", "clusterctl token create 2>/dev/null")
			token = said
			return said, code == 0
		})
		c.must(m, "sh", "-c", "clusterd join "+token+" && systemctl enable --now clusterd")
	}
	names := []string{"p1.service", "p2.service", "p3.service"}
	files := make([]string, len(names))
	for i, name := range names {
		files[i] = c.file(name, "[Service]\nExecStart=/bin/sleep infinity\n")
	}
	c.ctl(append([]string{"start"}, files...)...)
	was := c.runs(names)
	r := newReader(t, c.lab)
	r.do(r.steps("upgrade")) // m1, as the manual has it
	order := c.running()
	for i, version := range []string{filepath.Base(now), "then", filepath.Base(now)} {
		if i == 2 { // the second upgrade goes the other way round
			slices.Reverse(order)
		}
		for _, m := range order {
			c.must(m, "dpkg", "--install", "/root/"+version)
			c.back()
		}
		if is := c.runs(names); is != was {
			t.Errorf("after the change to %s\n%s\nbefore\n%s", version, is, was)
		}
	}

	if said := c.must("m3", "dpkg", "--remove", "clusterd"); !strings.Contains(said, "go on until somebody stops them") {
		t.Errorf("removed, and said only\n%s", said)
	}
	c.must("m3", "getent", "ahosts", "localhost")
	if is := strings.ReplaceAll(c.runs(names), " machine away", ""); is != was {
		t.Errorf("after clusterd was removed from a machine\n%s\nbefore\n%s", is, was)
	}
	c.must("m3", "env", "DEBIAN_FRONTEND=noninteractive", "dpkg", "--purge", "clusterd")
	c.must("m3", "test", "-e", "/var/lib/clusterd/identity.json")
	if said := c.must("m3", "dpkg", "--install", "/root/"+filepath.Base(now)); !strings.Contains(said, "clusterd is off") {
		t.Errorf("installed again, and said only\n%s", said)
	}
	said := c.must("m3", "sh", "-c", "echo yes | DEBIAN_FRONTEND=teletype script -qec 'dpkg --purge clusterd' /dev/null")
	if _, code := c.on("m3", "test", "-e", "/var/lib/clusterd"); code == 0 || !strings.Contains(said, "[yes/no]") {
		t.Errorf("want a question at the purge, and no data after a yes:\n%s", said)
	}
}

// TestInstallElsewhere: units call the programs where PREFIX= put them. A place that units
// can't name is refused.
func TestInstallElsewhere(t *testing.T) {
	t.Parallel()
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
	for _, prefix := range []string{"", "opt", "/my programs"} {
		dir, said, err := install(prefix)
		if _, made := os.Stat(dir); err == nil || made == nil || !strings.Contains(said, "write it as PREFIX=/usr/local") {
			t.Errorf("PREFIX=%s: %v, %s", prefix, err, said)
		}
	}
}

// pack makes a package of the programs in a directory, and returns its file.
func pack(t *testing.T, programs, version string) string {
	t.Helper()
	dir := t.TempDir()
	stage := filepath.Join(dir, "stage")
	to := filepath.Join(stage, "usr/bin")
	if err := os.MkdirAll(to, 0o755); err != nil {
		t.Fatal(err)
	}
	run := func(name string, args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
	}
	if programs == bin {
		run("make", "-s", "-C", "..", "install-clusterd", "DESTDIR="+stage)
	} else { // its own make install takes what is in bin/
		for _, program := range []string{"clusterd", "clusterctl", "nsrun", "nsrun-full", "nsrun-image", "nsrun-network"} {
			run("install", "-t", to, filepath.Join(programs, program))
		}
		run("install", "-D", "-m", "644", "-t", filepath.Join(stage, "usr/lib/systemd/system"), filepath.Join(programs, "clusterd.service"))
	}
	run("make", "-s", "-C", "..", "pack", "PACKAGE=clusterd", "ARCH=amd64", "FORMATS=deb", "PACKAGE_VERSION="+version, "STAGE="+stage, "TO="+dir)
	return filepath.Join(dir, "clusterd_"+version+"_amd64.deb")
}

// clean takes from a machine what the lab brought, and makes it know the host's packages,
// except ours.
func (c *cluster) clean(machine string) {
	c.Helper()
	known, err := exec.CommandContext(c.Context(), "tar", "-C", filepath.Join("/", *system), "-c", "var/lib/dpkg").Output()
	if err != nil {
		c.Fatal(err)
	}
	c.pipe(machine, known, `tar -x -C / && rm -f /usr/bin/clusterd /usr/bin/clusterctl /usr/bin/nsrun* /etc/systemd/system/clusterd* /run/systemd/system/clusterd* &&
		sed -Ei '/^Package: (clusterd|nsrun-docker)$/,/^$/d' /var/lib/dpkg/status && rm -f /var/lib/dpkg/info/clusterd.* /var/lib/dpkg/info/nsrun-docker.* &&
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
