package functional

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestBundledFilesReachAContainer: a container has the variables and the directory that are next to
// its file; changed ones come with --replace; a restart needs no clusterd; all goes with
// the unit.
func TestBundledFilesReachAContainer(t *testing.T) {
	c := clusterPool.cluster(t)
	const name = "beside.service"
	c.destroyed(name)
	file := c.file("beside.container", `[Container]
Image=busybox
Network=none
EnvironmentFile=app.env
Volume=./conf:/conf:ro
Volume=./say.sh:/say.sh:ro
Exec=/say.sh
`)
	write := func(name, text string, mode os.FileMode) {
		t.Helper()
		path := filepath.Join(filepath.Dir(file), name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	write("app.env", "GREETING=hello\n", 0o600)
	write("conf/more/name", "world\n", 0o644)
	write("say.sh", "#!/bin/sh\necho \"it says $GREETING $(cat /conf/more/name)\"\nexec sleep infinity\n", 0o755)
	says := func(machine, words string, times int) {
		t.Helper()
		c.eventually("it says "+words, soon, func() (string, bool) {
			seen := c.must(machine, "journalctl", "-o", "cat", "-u", name)
			return seen, strings.Count(seen, "it says "+words) == times
		})
	}
	c.ctl("start", file)
	machine := c.active(name)[name].Hostname
	says(machine, "hello world", 1)

	write("app.env", "GREETING=bye\n", 0o600)
	c.refused(1, []string{"./app.env differs"}, "start", file)
	c.ctl("start", "--replace", file)
	machine = c.active(name)[name].Hostname
	says(machine, "bye world", 1)

	c.must(machine, "systemctl", "stop", "clusterd")
	defer c.must(machine, "systemctl", "start", "clusterd")
	c.must(machine, "systemctl", "restart", name)
	says(machine, "bye world", 2)
	c.must(machine, "systemctl", "start", "clusterd")
	c.ctl("destroy", name)
	c.eventually("nothing is left of its files", soon, func() (string, bool) {
		seen := c.must(machine, "ls", "/var/lib/clusterd-files")
		return seen, seen == ""
	})
}

// TestFilesOfAPlainService: a plain service reads the files next to its unit file,
// after a move and after a restart without clusterd, too; to change only that is a new
// version.
func TestFilesOfAPlainService(t *testing.T) {
	c := clusterPool.cluster(t)
	const name = "beside-plain.service"
	c.destroyed(name)
	file := c.file(name, `[Service]
EnvironmentFile=./app.env
EnvironmentFile=-./local.env
LoadCredential=app.conf:./app.conf
ExecStart=/bin/sh -c 'echo "it says $GREETING $(cat $CREDENTIALS_DIRECTORY/app.conf)"; exec sleep infinity'
`)
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(filepath.Dir(file), name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	says := func(machine, words string, times int) {
		t.Helper()
		c.eventually("it says "+words, soon, func() (string, bool) {
			seen := c.must(machine, "journalctl", "-o", "cat", "-u", name)
			return seen, strings.Count(seen, "it says "+words) == times
		})
	}
	write("app.env", "GREETING=hello\n")
	c.refused(2, []string{":4: ./app.conf doesn't exist"}, "start", file)
	write("app.conf", "world\n")
	c.ctl("start", file)
	machine := c.active(name)[name].Hostname
	says(machine, "hello world", 1)
	if text := c.ctl("cat", name); !strings.Contains(text, "\nEnvironmentFile=./app.env\n") {
		t.Errorf("the text isn't as it was written:\n%s", text)
	}

	write("app.conf", "moon\n")
	c.refused(1, []string{"./app.conf differs"}, "start", file)
	c.ctl("start", "--replace", file)
	first := c.active(name)[name].Hostname
	says(first, "hello moon", 1)
	c.ctl("machine", "drain", first)
	defer c.ctl("machine", "restore", first)
	c.eventually("it is elsewhere", soon, func() (string, bool) {
		machine = c.active(name)[name].Hostname
		return machine, machine != first
	})
	says(machine, "hello moon", 1)

	c.must(machine, "systemctl", "stop", "clusterd")
	defer c.must(machine, "systemctl", "start", "clusterd")
	c.must(machine, "systemctl", "restart", name)
	says(machine, "hello moon", 2)
}

// TestBoundPathIsThere: a container goes to the machine that has what it binds, waits
// while none has, and nothing is made in its place.
func TestBoundPathIsThere(t *testing.T) {
	c := clusterPool.cluster(t)
	const name, path = "bound.service", "/etc/bound-here"
	c.destroyed(name)
	file := c.file("bound.container", "[Container]\nImage=busybox\nNetwork=none\nVolume="+path+":/x:ro\nExec=sleep infinity\n")
	c.refused(6, []string{"has no " + path + ", which its container binds"}, "start", file)
	c.must("m1", "mkdir", path)
	defer c.must("m1", "rmdir", path)
	c.eventually("it runs on m1", soon, func() (string, bool) {
		seen, code := c.on("m1", "systemctl", "is-active", name)
		return seen, code == 0
	})
	if _, code := c.on("m2", "ls", path); code == 0 {
		t.Errorf("m2 has got a %s", path)
	}
}
