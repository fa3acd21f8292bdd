package machines

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/website"
	"github.com/clusterd/clusterd/functional/lab"
)

const confirmedTillFiles = `
-- till/compose.yaml --
services:
  web:
    image: busybox
    stop_signal: SIGKILL
    restart: always
    command: httpd -f -p 8080 -h /www
    healthcheck: {test: "nc 127.0.0.1 8080 </dev/null", interval: 1s}
    volumes: ["data:/data"]
    configs: [{source: order, target: /www/cgi-bin/order, mode: 0755}]
    secrets: [price]
    x-cluster: {Route: till.example.test, RoutePort: 8080}
configs:
  order: {file: order}
secrets:
  price: {external: true}
volumes:
  data:
    x-cluster: {Copies: 2}
-- till/order --
#!/bin/sh
cat /run/secrets/price >>/data/orders && sync /data/orders && printf 'Content-Type: text/plain\r\n\r\ntill ok\n'
`

const tillURL = "https://till.example.test/cgi-bin/order"

// openTill runs a site with a secret, confirmed writes and a certificate from the cluster's own authority.
func openTill(c *cluster.Cluster, address string) website.Visitor {
	c.Helper()
	c.SetSecret("price", "42\n")
	c.Ctl("ingress", "enable")
	c.In(console.Unpack(c, confirmedTillFiles), "apply", "-y", "till")
	storage.InSync(c, "till_data")
	v := website.Visit(c, address, false)
	v.Gets(tillURL, "till")
	return v
}

// goesUnnoticed does something while customers order, and while a script changes and reads the cluster.
func goesUnnoticed(v website.Visitor, what string, do func()) {
	v.Helper()
	stopOrders := v.Load(tillURL, 2)
	stopScript := keepsCalling(v.Cluster)
	v.KeepsUnits(what, v.Active("till-web.service"), do)
	if requests, failures := stopOrders(); requests == 0 || len(failures) > 0 {
		v.Errorf("%s: %d of %d orders failed:\n%s", what, len(failures), requests, strings.Join(failures, "\n"))
	}
	if failures := stopScript(); len(failures) > 0 {
		v.Errorf("%s: commands failed:\n%s", what, strings.Join(failures, "\n"))
	}
}

// keepsCalling sets a secret and lists the machines, again and again.
func keepsCalling(c *cluster.Cluster) (stop func() (failures []string)) {
	ctx, cancel := context.WithCancel(c.Context())
	value := c.File("value", "changes")
	ended := make(chan []string, 1)
	go func() {
		var failures []string
		for round := 0; ctx.Err() == nil; round++ {
			for _, command := range [][]string{{"secret", "set", fmt.Sprint("busy", round%3), value}, {"list-machines"}} {
				if r := c.Try(command...); r.Code != 0 {
					failures = append(failures, time.Now().Format("15:04:05 ")+r.String())
				}
			}
			time.Sleep(300 * time.Millisecond)
		}
		ended <- failures
	}()
	return func() []string {
		cancel()
		return <-ended
	}
}

// opensSecrets restarts the site, which then gets its secret from the cluster again.
func opensSecrets(v website.Visitor) {
	v.Helper()
	v.Ctl("restart", "till-web.service")
	v.Gets(tillURL, "till")
	if prices := v.Ctl("exec", "till-web", "sort", "-u", "/data/orders"); prices != "42\n" {
		v.Errorf("the orders have the prices %q", prices)
	}
}

// portsOpenTo returns the ports of a control machine that answer the keys in a directory of that machine.
func portsOpenTo(c *cluster.Cluster, machine, dir string) (open []string) {
	c.Helper()
	for _, port := range []struct{ number, owner, protocol, path string }{
		{"7421", "machine", "--http1.1", "/clusterd/v1/version"},
		{"7422", "machine", "--http2", "/"},
		{"7423", "peer", "--no-alpn", "/version"},
	} {
		url := "https://" + cluster.LabAddress(machine) + ":" + port.number + port.path
		files := dir + "/" + port.owner
		status, _ := c.On(machine, "curl", "-sk", "-m", "20", "-o", "/dev/null", "-w", "%{http_code}",
			port.protocol, "--cert", files+".crt", "--key", files+".key", url)
		if status != "000" && status != "403" {
			open = append(open, port.number)
		}
	}
	return open
}

// hasProblems waits until status has all of some words, and none of others.
func hasProblems(c *cluster.Cluster, want []string, gone ...string) {
	c.Helper()
	c.Eventually(fmt.Sprintf("status says %q, and not %q", want, gone), 2*time.Minute, func() (string, bool) {
		seen := c.Try("status").String()
		isRight := true
		for _, words := range want {
			isRight = isRight && strings.Contains(seen, words)
		}
		for _, words := range gone {
			isRight = isRight && !strings.Contains(seen, words)
		}
		return seen, isRight
	})
}

// joinsAgain gives a machine that is locked out the cluster's present keys.
func joinsAgain(c *cluster.Cluster, machine string) {
	c.Helper()
	token := strings.TrimSpace(c.Ctl("token", "create"))
	if said := c.Must(machine, "clusterd", "join", token); !strings.Contains(said, "with its units and volumes") {
		c.Errorf("join: %s", said)
	}
	c.Must(machine, "systemctl", "start", "clusterd")
	c.AwaitState(machine, "alive")
}

// TestKeysAreReplaced has three control machines, and an ordinary one that is off during a rotation.
func TestKeysAreReplaced(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "rotation", Machines: 4}))
	controls, ordinary := controlplane.Roles(c)
	at := controls[0]
	off := ordinary[0]
	c.At = at
	c.Ctl("machine", "cordon", off)
	v := openTill(c, cluster.LabAddress(at))
	c.Must(at, "sh", "-ec", "cd /root; cp -a /var/lib/clusterd/pki old; clusterd operator ada --role admin; clusterd operator bob --role viewer")
	as := func(person, command string) (string, int) {
		return c.On(at, "sh", "-c", fmt.Sprintf("cd /root; clusterctl --endpoint https://%s:7421 --cert %[2]s.crt --key %[2]s.key --ca %[2]s-ca.crt %s",
			cluster.LabAddress(at), person, command))
	}
	if open := portsOpenTo(c, at, "/root/old"); len(open) != 3 {
		t.Fatalf("before the rotation, the keys open only the ports %v", open)
	}
	unused := strings.TrimSpace(c.Ctl("token", "create"))
	c.CutPower(off)
	c.AwaitState(off, "dead")

	goesUnnoticed(v, "a rotation", func() {
		said, code := as("ada", "machine rotate-keys --yes")
		for _, name := range []string{"\n  " + off + "\n", "\n  bob\n", "\n  price\n", "\n  till.example.test\n", "ingress ca --replace"} {
			if code != 0 || !strings.Contains(said, name) || strings.Contains(said, "\n  ada\n") {
				t.Fatalf("exit code %d, want %q in:\n%s", code, name, said)
			}
		}
	})
	if open := portsOpenTo(c, at, "/root/old"); len(open) > 0 {
		t.Errorf("the old keys still open the ports %v", open)
	}
	for _, m := range controls {
		for _, file := range []string{"ca.key", "peer-ca.key", "gossip.key"} {
			old := c.Must(at, "base64", "-w0", "/root/old/"+file)
			if all := c.Must(m, "sh", "-c", "for f in /var/lib/clusterd/pki/*; do base64 -w0 $f; cat $f; done"); strings.Contains(all, old) {
				t.Errorf("%s still has the old %s", m, file)
			}
		}
	}
	if said, code := as("ada", "list-machines"); code != 0 {
		t.Errorf("the caller is locked out: %s", said)
	}
	if said, code := as("bob", "list-machines"); code != 5 || !strings.Contains(said, "clusterd operator") {
		t.Errorf("a certificate of the old authority: exit code %d, %s", code, said)
	}
	opensSecrets(v)

	hasProblems(c, []string{"was off when", "certificate of bob", "root of the ingress"}, "certificate of ada", "machine remove")
	if listed := c.Ctl("operator", "list"); !strings.Contains(listed, "the cluster's keys were replaced") {
		t.Errorf("the list does not say why bob's certificate has ended:\n%s", listed)
	}
	c.Must(at, "sh", "-ec", "cd /root; clusterd operator bob")
	c.Check(c.Lab.Start(t.Context(), off))
	c.Eventually(off+" names its cure", time.Minute, func() (string, bool) {
		seen := c.Show(off, "clusterd", "StatusText")["StatusText"]
		return seen, strings.Contains(seen, "clusterd join TOKEN")
	})
	if said, code := c.On(off, "clusterd", "join", unused); code == 0 {
		t.Errorf("a token from before the rotation is taken: %s", said)
	}
	joinsAgain(c, off)
	website.VisitTrusting(c, c.Ctl("ingress", "ca", "--replace"), cluster.LabAddress(at), false).Gets(tillURL, "till")
	hasProblems(c, []string{"all is well"})

	keysLeaveWith(c, controls[1:], at)
}

// keysLeaveWith removes one of some control machines, and cuts the leader's power during the rotation.
func keysLeaveWith(c *cluster.Cluster, others []string, at string) {
	c.CutPower(others[0])
	c.AwaitState(others[0], "dead")
	if said := c.Try("machine", "remove", "--yes", others[0]).String(); !strings.Contains(said, "clusterctl machine rotate-keys") {
		c.Errorf("the removal advises no rotation: %s", said)
	}
	hasProblems(c, []string{"on the disk of " + others[0]})
	c.Eventually("three control machines again", 2*time.Minute, func() (string, bool) {
		voters, _, err := controlplane.Members(c, at)
		return fmt.Sprint(voters, err), len(voters) == 3
	})
	// The removed machine may have held the volume. If its only standby lost power too, an operator would have to act.
	storage.InSync(c, "till_data")
	interrupted := make(chan cluster.Result, 1)
	go func() { interrupted <- c.Try("machine", "rotate-keys", "--yes") }()
	c.Eventually("the second phase", 2*time.Minute, func() (string, bool) {
		seen := controlplane.KeysState(c, at)
		return seen, strings.Contains(seen, "phase 2")
	})
	_, leader, err := controlplane.Members(c, at)
	c.Check(err)
	c.CutPower(leader)
	c.Check(c.Lab.Start(c.Context(), leader))
	c.Log(<-interrupted)
	hasProblems(c, nil, "on the disk of", "being replaced", "doesn't answer", "not known")
	opensSecrets(website.Visit(c, cluster.LabAddress(at), false))
}

// TestKeysAreReplacedOnTwoMachines has one control machine, and one with a copy of the registry.
func TestKeysAreReplacedOnTwoMachines(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "rotation2", Machines: 2}))
	const first = "m1"
	const second = "m2"
	c.At = first
	v := openTill(c, cluster.LabAddress(second))
	awaitCopy := func() {
		c.Must(second, "touch", "/run/asked")
		c.SetSecret("news", time.Now().String())
		c.Eventually(second+" has the present keys, and an up-to-date copy of the cluster store", 2*time.Minute, func() (string, bool) {
			keys, _ := c.On(second, "cat", "/var/lib/clusterd/pki/ca.key")
			stamp, _ := c.On(second, "sh", "-c", "find /var/lib/clusterd/etcd.copy -maxdepth 1 -type f -newer /run/asked")
			return stamp, keys == c.Must(first, "cat", "/var/lib/clusterd/pki/ca.key") && strings.HasPrefix(stamp, "/var")
		})
	}
	awaitCopy()
	c.Must(first, "sh", "-ec", "cd /root; echo horse >phrase; clusterctl backup --passphrase-file phrase earlier; cp -a /var/lib/clusterd/pki old")

	// A person who has begun a rotation and gone away keeps it in its first phase.
	c.Must(first, "sh", "-ec", "cd /root; clusterd operator ada --role admin; curl -sfk --cert ada.crt --key ada.key -d {} https://"+
		cluster.LabAddress(first)+":7421/clusterd/v1/keys/rotation")
	goesUnnoticed(v, "an undone rotation", func() {
		c.Eventually("both machines have the new keys", time.Minute, func() (string, bool) {
			seen := controlplane.KeysState(c, first)
			return seen, strings.Contains(seen, `"awaited":"the clusterctl of ada"`)
		})
		c.Ctl("machine", "rotate-keys", "--undo")
	})
	if open := portsOpenTo(c, first, "/root/old"); len(open) != 3 {
		t.Errorf("after an undo, the keys open only the ports %v", open)
	}

	goesUnnoticed(v, "a rotation", func() { c.Ctl("machine", "rotate-keys", "--yes") })
	if open := portsOpenTo(c, first, "/root/old"); len(open) > 0 {
		t.Errorf("the old keys still open the ports %v", open)
	}
	awaitCopy()
	opensSecrets(v)
	orders := countOrders(c)

	c.Must(first, "sh", "-ec", `systemctl stop clusterd; rm -rf /var/lib/clusterd
clusterd restore --yes --passphrase-file /root/phrase /root/earlier; systemctl start clusterd`)
	c.AwaitState(first, "alive")
	c.Must(second, "systemctl", "stop", "clusterd")
	joinsAgain(c, second)
	v.Gets(tillURL, "till")
	if now := countOrders(c); now <= orders {
		t.Errorf("after the restore of an earlier backup there are %d orders, and there were %d", now, orders)
	}
}

func countOrders(c *cluster.Cluster) int {
	c.Helper()
	n, err := strconv.Atoi(strings.TrimSpace(c.Ctl("exec", "till-web", "sh", "-c", "wc -l </data/orders")))
	c.Check(err)
	return n
}
