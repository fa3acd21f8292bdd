package units

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// secretText returns a text that appears nowhere else, and what a program prints about
// it without revealing it.
func secretText() (text, sum string) {
	text = "secret-" + rand.Text()
	return text, fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
}

// printed waits until a unit has printed a line.
func printed(c *cluster.Cluster, machine, unit, line string, times int) {
	c.Helper()
	c.Eventually(unit+" prints "+line, cluster.Soon, func() (string, bool) {
		seen := c.Must(machine, "journalctl", "-o", "cat", "-u", unit)
		return seen, strings.Count(seen, line) == times
	})
}

// TestSecretsStayWithTheirUnit: a secret's value is where its unit is, in memory,
// and nowhere else, sealed or gone; and there it needs no cluster.
func TestSecretsStayWithTheirUnit(t *testing.T) {
	c := cluster.Borrow(t)
	const name = "d06.service"
	c.Destroyed(name)
	text, sum := secretText()
	const plain = `[Service]
LoadCredential=d06
ExecStart=/bin/sh -c 'sha256sum <$$CREDENTIALS_DIRECTORY/d06; exec sleep infinity'
`
	container := c.File(name, "[Container]\nImage=busybox\nSecret=d06\nExec=sleep infinity\n")
	c.Refused(1, []string{"needs the secret d06, which is not set", "clusterctl secret set d06"}, "start", container)
	c.Ctl("destroy", name)
	c.SetSecret("d06", text)
	c.Ctl("start", c.File(name, plain))
	machine := c.Active(name)[name].Hostname
	printed(c, machine, name, sum, 1)

	machines := []string{"m1", "m2", "m3"}
	for _, m := range machines {
		var want []string
		if m == machine {
			want = []string{"/run/clusterd/secrets/d06.service/d06", "/run/credentials/d06.service/d06"}
		}
		if places := cluster.WhereIs(c, m, text); !slices.Equal(places, want) {
			t.Errorf("on %s, where the unit is on %s, what the secret says is in %v, want %v", m, machine, places, want)
		}
	}
	if fs := c.Must(machine, "stat", "-f", "-c", "%T", "/run/clusterd/secrets"); fs != "ramfs" {
		t.Errorf("secrets lie in a %s, which may be written to a disk", fs)
	}
	for _, args := range [][]string{{"cat", name}, {"secret", "list", "--output=json"}, {"secret", "inspect", "d06"}, {"history", name}, {"status", name}, {"journal", name}, {"explain", name}} {
		if r := c.Try(args...); strings.Contains(r.String(), text) {
			t.Errorf("clusterctl %s says what the secret does", strings.Join(args, " "))
		}
	}
	// A key follows its length. The byte after it is a revision, and may look like a slash.
	const key = "secrets/d06"
	saved := string(snapshot(c))
	if rest := strings.Replace(saved, string(rune(len(key)))+key, "", 1); strings.Contains(saved, text) || rest == saved || strings.Contains(rest, key+"/") {
		t.Error("a snapshot has what the secret says, or nothing of it")
	}
	c.Refused(5, []string{"d06.service names it"}, "secret", "rm", "d06")

	for _, m := range machines {
		c.Must(m, "systemctl", "stop", "clusterd")
	}
	c.Must(machine, "systemctl", "restart", name)
	printed(c, machine, name, sum, 2)
	for _, m := range machines {
		c.Must(m, "systemctl", "start", "clusterd")
	}
	c.AwaitAlive()
	c.Ctl("destroy", name)
	c.Ctl("secret", "rm", "d06")
	for _, m := range machines {
		if places := cluster.WhereIs(c, m, text); len(places) > 0 {
			t.Errorf("the unit is gone, and on %s what the secret said is in %v", m, places)
		}
	}
}

// snapshot is a saved cluster, unpacked.
func snapshot(c *cluster.Cluster) []byte {
	c.Helper()
	path := filepath.Join(c.TempDir(), "saved")
	c.Ctl("snapshot", path)
	saved, err := os.ReadFile(path)
	if err != nil {
		c.Fatal(err)
	}
	packed, err := gzip.NewReader(bytes.NewReader(saved[bytes.IndexByte(saved, '\n')+1:]))
	if err != nil {
		c.Fatal(err)
	}
	all, err := io.ReadAll(packed)
	if err != nil {
		c.Fatal(err)
	}
	return all
}

// TestChangedSecretReachesItsUnits: by a restart, or by a reload where the unit has
// one; a container has the new file then, too. Values with which a unit fails are taken back.
//
//test:systemd each version mounts credentials in its own way
func TestChangedSecretReachesItsUnits(t *testing.T) {
	c := cluster.Borrow(t)
	c.Destroyed("d07-restarts.service", "d07-reloads.service", "d07-container.service")
	old, oldSum := secretText()
	text, sum := secretText()
	c.SetSecret("d07", old)
	const watches = `trap "sha256sum <%s/d07" HUP; sha256sum <%[1]s/d07; while :; do sleep 1000 & wait; done`
	plain := "[Service]\nLoadCredential=d07\nExecStart=/bin/sh -c '" + fmt.Sprintf(watches, "$$CREDENTIALS_DIRECTORY") + "'\n"
	c.Ctl("start",
		c.File("d07-restarts.service", plain),
		c.File("d07-reloads.service", plain+"DynamicUser=yes\nPrivateTmp=yes\nExecReload=/bin/kill -HUP $MAINPID\n"),
		c.File("d07-container.container", "[Container]\nImage=busybox\nNetwork=none\nSecret=d07\nReloadSignal=HUP\nExec=/bin/sh -c '"+fmt.Sprintf(watches, "/run/secrets")+"'\n"))
	where, before := c.Active("d07-*"), map[string]string{}
	for name, s := range where {
		printed(c, s.Hostname, name, oldSum, 1)
		before[name] = c.Identity(s.Hostname, name)
	}
	if said := c.SetSecret("d07", text); !strings.Contains(said, "it goes to d07-container.service, d07-reloads.service, d07-restarts.service") {
		t.Errorf("it said %s", said)
	}
	for name, s := range where {
		printed(c, s.Hostname, name, sum, 1)
		if same := c.Identity(s.Hostname, name) == before[name]; same != (name != "d07-restarts.service") {
			t.Errorf("%s is the same process: %t", name, same)
		}
		if said, _ := c.On(s.Hostname, "touch", "/run/credentials/"+name+"/d07"); !strings.Contains(said, "Read-only") {
			t.Errorf("the credentials of %s are not read-only afterwards: %s", name, said)
		}
	}
	if said := c.SetSecret("d07", text); !strings.Contains(said, "says that already") {
		t.Errorf("set to the same, it said %s", said)
	}
	badSecretsAreTakenBack(c)
}

// badSecretsAreTakenBack changes two secrets of a global unit, which fails unless they are equal,
// and of a unit that takes any.
func badSecretsAreTakenBack(c *cluster.Cluster) {
	const proxy, other, late = "d07-proxy.service", "d07-other.service", "d07-late.service"
	c.Destroyed(proxy, other, late)
	const both = "[X-Cluster]\nUpdateSettle=1s\n[Service]\nLoadCredential=d07-cert\nLoadCredential=d07-key\n" +
		"ExecStart=/bin/sh -c 'cd $$CREDENTIALS_DIRECTORY; echo has $$(cat d07-cert d07-key); %s exec sleep infinity'\n"
	strict := fmt.Sprintf(both, `test "$$(cat d07-cert)" = "$$(cat d07-key)" &&`)
	a, b := c.File("a", "a"), c.File("b", "b")
	c.Ctl("secret", "set", "d07-cert="+a, "d07-key="+a)
	c.Ctl("start", c.File(proxy, strict+"[X-Cluster]\nGlobal=yes\n"), c.File(other, fmt.Sprintf(both, "")))
	machines, before := []string{"m1", "m2", "m3"}, map[string]string{}
	for _, m := range machines {
		before[m] = c.Identity(m, proxy)
	}
	otherOn := c.Active(other)[other].Hostname // later it may be restarting
	c.Refused(9, []string{"d07-cert: revision 2 was rolled back", "d07-key: revision 2 was rolled back"},
		"secret", "set", "d07-cert="+b, "d07-key="+c.File("c", "c"))
	if restarted := slices.DeleteFunc(slices.Clone(machines), func(m string) bool { return c.Identity(m, proxy) == before[m] }); len(restarted) != 1 {
		c.Errorf("the copies on %v were restarted; only one had the bad values", restarted)
	}
	c.Eventually(other+" has the previous values again", cluster.Soon, func() (string, bool) {
		seen := c.Must(otherOn, "journalctl", "-o", "cat", "-u", other)
		return seen, strings.LastIndex(seen, "has aa") > strings.LastIndex(seen, "has bc")
	})
	c.Ctl("start", c.File(late, strict))
	printed(c, c.Active(late)[late].Hostname, late, "has aa", 1)
	if said := c.Ctl("secret", "set", "d07-cert="+b, "d07-key="+b); !strings.Contains(said, "d07-cert set, revision 3") {
		c.Errorf("a value that was rolled back is set again: %s", said)
	}
	for _, m := range machines {
		printed(c, m, proxy, "has bb", 1)
	}
}
