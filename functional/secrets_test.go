package functional

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// secretText returns a text that appears nowhere else, and what a program prints about
// it without revealing it.
func secretText() (text, sum string) {
	text = "secret-" + rand.Text()
	return text, fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
}

// setSecret sets a secret from a file.
func (c *cluster) setSecret(name, text string) string {
	c.Helper()
	return c.ctl("secret", "set", name, c.file("secret", text))
}

// printed waits until a unit has printed a line.
func (c *cluster) printed(machine, unit, line string, times int) {
	c.Helper()
	c.eventually(unit+" prints "+line, soon, func() (string, bool) {
		seen := c.must(machine, "journalctl", "-o", "cat", "-u", unit)
		return seen, strings.Count(seen, line) == times
	})
}

// whereIs says where on a machine a text appears: files, journal, command lines, the
// memory below /run. The text is not an argument here, or it would be found there.
func (c *cluster) whereIs(machine, text string) (places []string) {
	c.Helper()
	forms := [][]byte{[]byte(text), []byte(base64.StdEncoding.EncodeToString([]byte(text)))}
	has := func(content []byte) bool {
		return slices.ContainsFunc(forms, func(form []byte) bool { return bytes.Contains(content, form) })
	}
	err := filepath.WalkDir(c.lab.Dir(machine), func(path string, e fs.DirEntry, err error) error {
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
		if out, _ := c.on(machine, "sh", "-c", command+" 2>/dev/null"); has([]byte(out)) {
			places = append(places, what)
		}
	}
	for _, path := range strings.Fields(c.must(machine, "find", "/run/clusterd/secrets", "/run/credentials", "-type", "f")) {
		if out, _ := c.on(machine, "cat", path); has([]byte(out)) {
			places = append(places, path)
		}
	}
	return places
}

// TestSecretsStayWithTheirUnit: a secret's value is where its unit is, in memory,
// and nowhere else, sealed or gone; and there it needs no cluster.
func TestSecretsStayWithTheirUnit(t *testing.T) {
	c := clusterPool.cluster(t)
	const name = "d06.service"
	c.destroyed(name)
	text, sum := secretText()
	const plain = `[Service]
LoadCredential=d06
ExecStart=/bin/sh -c 'sha256sum <$$CREDENTIALS_DIRECTORY/d06; exec sleep infinity'
`
	container := c.file(name, "[Container]\nImage=busybox\nSecret=d06\nExec=sleep infinity\n")
	c.refused(1, []string{"needs the secret d06, which is not set", "clusterctl secret set d06"}, "start", container)
	c.ctl("destroy", name)
	c.setSecret("d06", text)
	c.ctl("start", c.file(name, plain))
	machine := c.active(name)[name].Hostname
	c.printed(machine, name, sum, 1)

	machines := []string{"m1", "m2", "m3"}
	for _, m := range machines {
		var want []string
		if m == machine {
			want = []string{"/run/clusterd/secrets/d06.service/d06", "/run/credentials/d06.service/d06"}
		}
		if places := c.whereIs(m, text); !slices.Equal(places, want) {
			t.Errorf("on %s, where the unit is on %s, what the secret says is in %v, want %v", m, machine, places, want)
		}
	}
	if fs := c.must(machine, "stat", "-f", "-c", "%T", "/run/clusterd/secrets"); fs != "ramfs" {
		t.Errorf("secrets lie in a %s, which may be written to a disk", fs)
	}
	for _, args := range [][]string{{"cat", name}, {"secret", "list", "--output=json"}, {"secret", "inspect", "d06"}, {"history", name}, {"status", name}, {"journal", name}, {"explain", name}} {
		if r := c.try(args...); strings.Contains(r.String(), text) {
			t.Errorf("clusterctl %s says what the secret does", strings.Join(args, " "))
		}
	}
	// A key follows its length. The byte after it is a revision, and may look like a slash.
	const key = "secrets/d06"
	saved := string(c.snapshot())
	if rest := strings.Replace(saved, string(rune(len(key)))+key, "", 1); strings.Contains(saved, text) || rest == saved || strings.Contains(rest, key+"/") {
		t.Error("a snapshot has what the secret says, or nothing of it")
	}
	c.refused(5, []string{"d06.service names it"}, "secret", "rm", "d06")

	for _, m := range machines {
		c.must(m, "systemctl", "stop", "clusterd")
	}
	c.must(machine, "systemctl", "restart", name)
	c.printed(machine, name, sum, 2)
	for _, m := range machines {
		c.must(m, "systemctl", "start", "clusterd")
	}
	c.awaitAlive()
	c.ctl("destroy", name)
	c.ctl("secret", "rm", "d06")
	for _, m := range machines {
		if places := c.whereIs(m, text); len(places) > 0 {
			t.Errorf("the unit is gone, and on %s what the secret said is in %v", m, places)
		}
	}
}

// snapshot is a saved cluster, unpacked.
func (c *cluster) snapshot() []byte {
	c.Helper()
	path := filepath.Join(c.TempDir(), "saved")
	c.ctl("snapshot", path)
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
	c := clusterPool.cluster(t)
	c.destroyed("d07-restarts.service", "d07-reloads.service", "d07-container.service")
	old, oldSum := secretText()
	text, sum := secretText()
	c.setSecret("d07", old)
	const watches = `trap "sha256sum <%s/d07" HUP; sha256sum <%[1]s/d07; while :; do sleep 1000 & wait; done`
	plain := "[Service]\nLoadCredential=d07\nExecStart=/bin/sh -c '" + fmt.Sprintf(watches, "$$CREDENTIALS_DIRECTORY") + "'\n"
	c.ctl("start",
		c.file("d07-restarts.service", plain),
		c.file("d07-reloads.service", plain+"DynamicUser=yes\nPrivateTmp=yes\nExecReload=/bin/kill -HUP $MAINPID\n"),
		c.file("d07-container.container", "[Container]\nImage=busybox\nNetwork=none\nSecret=d07\nReloadSignal=HUP\nExec=/bin/sh -c '"+fmt.Sprintf(watches, "/run/secrets")+"'\n"))
	where, before := c.active("d07-*"), map[string]string{}
	for name, s := range where {
		c.printed(s.Hostname, name, oldSum, 1)
		before[name] = c.identity(s.Hostname, name)
	}
	if said := c.setSecret("d07", text); !strings.Contains(said, "it goes to d07-container.service, d07-reloads.service, d07-restarts.service") {
		t.Errorf("it said %s", said)
	}
	for name, s := range where {
		c.printed(s.Hostname, name, sum, 1)
		if same := c.identity(s.Hostname, name) == before[name]; same != (name != "d07-restarts.service") {
			t.Errorf("%s is the same process: %t", name, same)
		}
		if said, _ := c.on(s.Hostname, "touch", "/run/credentials/"+name+"/d07"); !strings.Contains(said, "Read-only") {
			t.Errorf("the credentials of %s are not read-only afterwards: %s", name, said)
		}
	}
	if said := c.setSecret("d07", text); !strings.Contains(said, "says that already") {
		t.Errorf("set to the same, it said %s", said)
	}
	c.badSecretsAreTakenBack()
}

// badSecretsAreTakenBack changes two secrets of a global unit, which fails unless they are equal,
// and of a unit that takes any.
func (c *cluster) badSecretsAreTakenBack() {
	const proxy, other, late = "d07-proxy.service", "d07-other.service", "d07-late.service"
	c.destroyed(proxy, other, late)
	const both = "[X-Cluster]\nUpdateSettle=1s\n[Service]\nLoadCredential=d07-cert\nLoadCredential=d07-key\n" +
		"ExecStart=/bin/sh -c 'cd $$CREDENTIALS_DIRECTORY; echo has $$(cat d07-cert d07-key); %s exec sleep infinity'\n"
	strict := fmt.Sprintf(both, `test "$$(cat d07-cert)" = "$$(cat d07-key)" &&`)
	a, b := c.file("a", "a"), c.file("b", "b")
	c.ctl("secret", "set", "d07-cert="+a, "d07-key="+a)
	c.ctl("start", c.file(proxy, strict+"[X-Cluster]\nGlobal=yes\n"), c.file(other, fmt.Sprintf(both, "")))
	machines, before := []string{"m1", "m2", "m3"}, map[string]string{}
	for _, m := range machines {
		before[m] = c.identity(m, proxy)
	}
	otherOn := c.active(other)[other].Hostname // later it may be restarting
	c.refused(9, []string{"d07-cert: revision 2 was rolled back", "d07-key: revision 2 was rolled back"},
		"secret", "set", "d07-cert="+b, "d07-key="+c.file("c", "c"))
	if restarted := slices.DeleteFunc(slices.Clone(machines), func(m string) bool { return c.identity(m, proxy) == before[m] }); len(restarted) != 1 {
		c.Errorf("the copies on %v were restarted; only one had the bad values", restarted)
	}
	c.eventually(other+" has the previous values again", soon, func() (string, bool) {
		seen := c.must(otherOn, "journalctl", "-o", "cat", "-u", other)
		return seen, strings.LastIndex(seen, "has aa") > strings.LastIndex(seen, "has bc")
	})
	c.ctl("start", c.file(late, strict))
	c.printed(c.active(late)[late].Hostname, late, "has aa", 1)
	if said := c.ctl("secret", "set", "d07-cert="+b, "d07-key="+b); !strings.Contains(said, "d07-cert set, revision 3") {
		c.Errorf("a value that was rolled back is set again: %s", said)
	}
	for _, m := range machines {
		c.printed(m, proxy, "has bb", 1)
	}
}
