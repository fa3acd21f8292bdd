package access

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// TestWhoMayUseClusterctl: everybody has the rights that were given, on whatever
// machine, and over ssh those that they have there.
func TestWhoMayUseClusterctl(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "reach", Machines: 4})
	c.Ctl("start", c.File("reach.service", cluster.Sleeper("")))
	ordinary := ""
	for _, m := range []string{"m2", "m3", "m4"} {
		if _, code := c.On(m, "test", "-d", "/var/lib/clusterd/etcd"); code != 0 {
			ordinary = m
		}
	}
	for _, m := range []string{"m1", ordinary} {
		c.Must(m, "sh", "-c", `groupadd --system cluster && useradd -m -G cluster ada && useradd -m bob && mkdir -p /etc/clusterd &&
printf '[Clusterd]\nSocketGroup=cluster\nSocketPublic=yes\n' >/etc/clusterd/clusterd.conf && systemctl restart clusterd`)
	}
	const (
		looks   = "clusterctl list-units reach"
		changes = "clusterctl restart reach"
	)
	for _, who := range []struct {
		machine, user, command string
		code                   int
		says                   string
	}{
		{"m1", "ada", looks, 0, "running"}, // at once: clusterd is only starting
		{"m1", "ada", changes, 0, "launched"},
		{"m1", "ada", "clusterctl start reach", 0, "launched"}, // in root's home, where ada may not look for a file
		{"m1", "bob", looks, 0, "running"},
		{"m1", "bob", changes, 5, "refused to bob on this machine"},
		{ordinary, "root", looks, 5, "needs an operator's certificate"},
		{ordinary, "root", changes, 5, "needs an operator's certificate"},
		{ordinary, "bob", looks, 5, "needs an operator's certificate"},
	} {
		if out, code := c.On(who.machine, "su", who.user, "-c", who.command); code != who.code || !strings.Contains(out, who.says) {
			t.Errorf("%s by %s on %s: exit code %d, want %d and %q: %s", who.command, who.user, who.machine, code, who.code, who.says, out)
		}
	}

	// A stand-in for ssh, which leads to m1 as the user that is named.
	dir := t.TempDir()
	program, err := filepath.Abs(filepath.Join(cluster.Bin, "clusterctl"))
	if err != nil {
		t.Fatal(err)
	}
	ssh := "#!/bin/sh\n[ \"$1 $2 $4 $5\" = '-T -l -- m1.example' ] || { echo \"ssh: $*\" >&2; exit 255; }\n" +
		"unset CLUSTERCTL_ENDPOINT; exec " + program + " lab shell m1 -- su \"$3\" -c \"$6\"\n"
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(ssh), 0o755); err != nil {
		t.Fatal(err)
	}
	through := func(endpoint string) {
		c.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "CLUSTERCTL_ENDPOINT=" + endpoint}
	}
	through("ssh://ada@m1.example")
	c.Ctl("restart", "reach")
	if r := c.Try("exec", "reach", "sh", "-c", "echo here; exit 7"); r.Code != 7 || r.Stdout != "here\n" {
		t.Errorf("exec over ssh: %v", r)
	}
	through("ssh://bob@m1.example")
	c.Refused(5, []string{"refused to bob on this machine"}, "restart", "reach")
	through("ssh://bob@m2.example")
	c.Refused(7, []string{"connect to ssh://bob@m2.example: ssh: -T -l bob -- m2.example"}, "list-units")

	c.Env = append(c.Env, "XDG_CONFIG_HOME="+dir, "XDG_STATE_HOME="+dir)
	c.Ctl("context", "add", "work", "--endpoint", "ssh://ada@gone.example,ssh://ada@m1.example")
	if r := c.Try("--context", "work", "--debug", "list-units"); r.Code != 0 || strings.Contains(r.Stderr, "gone.example") {
		t.Errorf("the machine that answered is not asked first: %v", r)
	}
	known := c.Ctl("context")
	for _, m := range []string{"m2", "m3", "m4"} {
		if strings.Contains(known, "ssh://ada@"+m+".example") == (m == ordinary) {
			t.Errorf("%s is the ordinary machine, and the client has learned:\n%s", ordinary, known)
		}
	}
}
