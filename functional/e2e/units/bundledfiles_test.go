package units

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// TestBundledFilesReachAContainer: a container has the variables and the directory that are next to
// its file; changed ones come with --replace; a restart needs no clusterd; all goes with
// the unit.
func TestBundledFilesReachAContainer(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "beside.service"
	c.Destroyed(name)
	file := c.File("beside.container", `[Container]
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
		c.Eventually("it says "+words, cluster.Soon, func() (string, bool) {
			seen := c.Must(machine, "journalctl", "-o", "cat", "-u", name)
			return seen, strings.Count(seen, "it says "+words) == times
		})
	}
	c.Ctl("start", file)
	machine := c.Active(name)[name].Hostname
	says(machine, "hello world", 1)

	write("app.env", "GREETING=bye\n", 0o600)
	c.Refused(1, []string{"./app.env differs"}, "start", file)
	c.Ctl("start", "--replace", file)
	machine = c.Active(name)[name].Hostname
	says(machine, "bye world", 1)

	c.Must(machine, "systemctl", "stop", "clusterd")
	defer c.Must(machine, "systemctl", "start", "clusterd")
	c.Must(machine, "systemctl", "restart", name)
	says(machine, "bye world", 2)
	c.Must(machine, "systemctl", "start", "clusterd")
	c.Ctl("destroy", name)
	c.Eventually("nothing is left of its files", cluster.Soon, func() (string, bool) {
		seen := c.Must(machine, "ls", "/var/lib/clusterd-files")
		return seen, seen == ""
	})
}

// TestFilesOfAPlainService: a plain service reads the files next to its unit file,
// after a move and after a restart without clusterd, too; to change only that is a new
// version.
func TestFilesOfAPlainService(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "beside-plain.service"
	c.Destroyed(name)
	file := c.File(name, `[Service]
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
		c.Eventually("it says "+words, cluster.Soon, func() (string, bool) {
			seen := c.Must(machine, "journalctl", "-o", "cat", "-u", name)
			return seen, strings.Count(seen, "it says "+words) == times
		})
	}
	write("app.env", "GREETING=hello\n")
	c.Refused(2, []string{":4: ./app.conf doesn't exist"}, "start", file)
	write("app.conf", "world\n")
	c.Ctl("start", file)
	machine := c.Active(name)[name].Hostname
	says(machine, "hello world", 1)
	if text := c.Ctl("cat", name); !strings.Contains(text, "\nEnvironmentFile=./app.env\n") {
		t.Errorf("the text isn't as it was written:\n%s", text)
	}

	write("app.conf", "moon\n")
	c.Refused(1, []string{"./app.conf differs"}, "start", file)
	c.Ctl("start", "--replace", file)
	first := c.Active(name)[name].Hostname
	says(first, "hello moon", 1)
	c.Ctl("machine", "drain", first)
	defer c.Ctl("machine", "restore", first)
	c.Eventually("it is elsewhere", cluster.Soon, func() (string, bool) {
		machine = c.Active(name)[name].Hostname
		return machine, machine != first
	})
	says(machine, "hello moon", 1)

	c.Must(machine, "systemctl", "stop", "clusterd")
	defer c.Must(machine, "systemctl", "start", "clusterd")
	c.Must(machine, "systemctl", "restart", name)
	says(machine, "hello moon", 2)
}

// TestBoundPathIsThere: a container goes to the machine that has what it binds, waits
// while none has, and nothing is made in its place.
func TestBoundPathIsThere(t *testing.T) {
	c := cluster.Borrow(t)
	const name, path = "bound.service", "/etc/bound-here"
	c.Destroyed(name)
	file := c.File("bound.container", "[Container]\nImage=busybox\nNetwork=none\nVolume="+path+":/x:ro\nExec=sleep infinity\n")
	c.Refused(6, []string{"has no " + path + ", which its container binds"}, "start", file)
	c.Must("m1", "mkdir", path)
	defer c.Must("m1", "rmdir", path)
	c.Eventually("it runs on m1", cluster.Soon, func() (string, bool) {
		seen, code := c.On("m1", "systemctl", "is-active", name)
		return seen, code == 0
	})
	if _, code := c.On("m2", "ls", path); code == 0 {
		t.Errorf("m2 has got a %s", path)
	}
}
