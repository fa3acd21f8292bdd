package cluster

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// HostUnit gives a machine a running unit of its own, and takes it away at the
// test's end.
func HostUnit(c *Cluster, machine, dir, file, unit string) {
	c.Helper()
	c.Must(machine, "sh", "-c", "printf '[Service]\\nExecStart=/bin/sleep 7777\\n' >"+dir+"/"+file+" && systemctl start "+unit)
	c.Cleanup(func() { NoHostUnit(c, machine, dir, file, unit) })
}

// NoHostUnit removes a unit that HostUnit has made, if it is still there.
func NoHostUnit(c *Cluster, machine, dir, file, unit string) {
	c.Helper()
	script := fmt.Sprintf("[ ! -e %s/%s ] || { systemctl stop %s; rm %s/%s; systemctl daemon-reload; }", dir, file, unit, dir, file)
	var out bytes.Buffer
	// the test's context may have ended
	code, err := c.Lab.Shell(context.Background(), machine, []string{"sh", "-c", script}, nil, &out, &out)
	if err != nil || code != 0 {
		c.Errorf("on %s: %s: exit code %d, %v: %s", machine, script, code, err, out.String())
	}
}

// EtcUnits is where the administrator of a machine puts unit files.
const EtcUnits = "/etc/systemd/system"

// WhereIs says where on a machine a text appears: files, journal, command lines, the
// memory below /run. The text is not an argument here, or it would be found there.
func WhereIs(c *Cluster, machine, text string) (places []string) {
	c.Helper()
	forms := [][]byte{[]byte(text), []byte(base64.StdEncoding.EncodeToString([]byte(text)))}
	has := func(content []byte) bool {
		return slices.ContainsFunc(forms, func(form []byte) bool { return bytes.Contains(content, form) })
	}
	err := filepath.WalkDir(c.Lab.Dir(machine), func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return nil // it may have gone meanwhile
		}
		if content, err := os.ReadFile(path); err == nil && has(content) {
			places = append(places, path)
		}
		return nil
	})
	if err != nil {
		c.Fatal(err)
	}
	for what, command := range map[string]string{
		"the journal":                  "journalctl --no-pager --all -o export",
		"a command line":               "cat /proc/[0-9]*/cmdline",
		"a file of /etc, /run or /tmp": "find /etc /run /tmp /run/clusterd /run/clusterd/units -xdev -type f -size -4000k -exec cat {} +",
		"a unit's status":              "systemctl show '*' ; cat /run/systemd/system/*.service /run/systemd/system/*/*.conf",
	} {
		if out, _ := c.On(machine, "sh", "-c", command+" 2>/dev/null"); has([]byte(out)) {
			places = append(places, what)
		}
	}
	for _, path := range strings.Fields(c.Must(machine, "find", "/run/clusterd/secrets", "/run/credentials", "-type",
		"f")) {
		if out, _ := c.On(machine, "cat", path); has([]byte(out)) {
			places = append(places, path)
		}
	}
	return places
}

// HandedOver fails unless the container's first process is systemd's child and
// the unit's main process, and the unit's cgroup holds nothing of ours.
func HandedOver(c *Cluster, machine, unit string) {
	c.Helper()
	p := c.Show(machine, unit, "MainPID", "ControlGroup")
	status := c.Must(machine, "cat", "/proc/"+p["MainPID"]+"/status")
	if !strings.Contains(status, "\nPPid:\t1\n") {
		c.Errorf("main process %s is not systemd's child: %s", p["MainPID"], status)
	}
	if strings.Contains(status, "\nUid:\t0\t") {
		c.Errorf("root inside is root outside: %s", status)
	}
	if ns := c.Must(machine, "sh", "-c", "grep ^NSpid: /proc/"+p["MainPID"]+"/status"); !strings.HasSuffix(ns, "\t1") {
		c.Errorf("main process is not the container's first: %s", ns)
	}
	members := c.Must(machine, "sh", "-c",
		"for d in /sys/fs/cgroup /sys/fs/cgroup/systemd; do [ -e $d"+p["ControlGroup"]+"/cgroup.procs ] && "+
			"for p in $(cat $d"+p["ControlGroup"]+"/cgroup.procs); do readlink /proc/$p/exe; done; done; true")
	if members == "" || strings.Contains(members, "nsrun") || strings.Contains(members, "clusterd") {
		c.Errorf("processes in the unit's cgroup: %q", members)
	}
}

// RanIn is how often a program noted in a file of a machine's disk that it ran, on all
// machines together.
func RanIn(c *Cluster, path string) (n int, lines string) {
	for _, m := range c.Running() {
		text, _ := c.On(m, "cat", path)
		n += strings.Count(text, "ran")
		lines += fmt.Sprintf("%s: %q; ", m, text)
	}
	return n, lines
}

// Ran fails unless a program has run so often by now.
func Ran(c *Cluster, what, path string, times int) {
	c.Helper()
	if n, lines := RanIn(c, path); n != times {
		c.Errorf("%s: it ran %d times, want %d: %s", what, n, times, lines)
	}
}

// ReloadsBeforeStart has systemd read the transient units with a prefix again before they run.
func ReloadsBeforeStart(c *Cluster, machine, prefix string) {
	c.Helper()
	c.Must(machine, "sh", "-c", `mkdir "$0" && printf '[Service]\nExecStartPre=systemctl daemon-reload\n' >"$0/reload.conf" && systemctl daemon-reload`,
		"/run/systemd/system/"+prefix+".service.d")
}
