package functional

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/lab"
)

const outsideConfig = `[Clusterd]
Control=yes
EtcdEndpoints=10.77.0.11:2379
EtcdCA=/var/lib/theirs/ca.crt
EtcdCert=/var/lib/theirs/client.crt
EtcdKey=/var/lib/theirs/client.key
EtcdUser=clusterd
EtcdPasswordFile=/var/lib/theirs/password
KeyPrefix=/ours/
`

// TestOutsideEtcd runs two control machines over a real etcd that others run,
// with certificates, users and rights for one prefix only. Its restart stops no
// unit, and when the leader dies, the other control machine leads.
func TestOutsideEtcd(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: "outside", Bare: true})
	c.keepTheirs("m1")
	c.refusedByTheirs("m2")
	c.write("m2", "/var/lib/theirs/password", "right\n")
	c.must("m2", "systemctl", "restart", "clusterd")
	token := ""
	c.eventually("the cluster has begun", soon, func() (string, bool) {
		out, code := c.on("m2", "sh", "-c", "clusterctl token create 2>/dev/null")
		token = out
		return out, code == 0
	})
	c.write("m3", "/var/lib/theirs/password", "right\n")
	c.must("m3", "clusterd", "join", "--address", "10.77.0.13", token)
	c.must("m3", "systemctl", "start", "clusterd")
	both := func() (string, bool) {
		r := c.try("list-machines", "--no-legend", "--fields", "hostname,member,state")
		return fmt.Sprint(r), strings.Count(r.stdout, "true") == 2 && strings.Count(r.stdout, "alive") == 2
	}
	c.eventually("m2 and m3 are control machines", soon, both)

	c.ctl("submit", c.file("o@.service", sleeper("[X-Cluster]\nConflicts=o@*\n")))
	c.ctl("start", "o@1", "o@2")
	before := c.active("o@?")
	run := c.identity(before["o@1.service"].Hostname, "o@1.service")
	c.must("m1", "sh", "-c", "systemctl kill -s KILL etcd; systemctl restart etcd")
	c.eventually("changes are made again", soon, func() (string, bool) {
		r := c.try("destroy", "o@2")
		return fmt.Sprint(r), r.code == 0
	})
	if now := c.identity(before["o@1.service"].Hostname, "o@1.service"); now != run {
		t.Errorf("etcd restarted, and so did o@1.service: %s, before %s", now, run)
	}

	c.eventually("m2 and m3 are alive again", soon, both)
	leader := ""
	c.eventually("one of them leads", soon, func() (string, bool) {
		var err error
		_, leader, err = c.members("m3")
		return fmt.Sprint(leader, err), err == nil && leader != ""
	})
	other := strings.Trim(strings.Replace("m2 m3", leader, "", 1), " ")
	c.ctl("move", "o@1", leader)
	if err := c.lab.Kill(leader); err != nil {
		t.Fatal(err)
	}
	if r := c.try("machine", "confirm-dead", leader); r.code != 0 { // half of the machines is not more than half
		c.eventually(leader+" is known to be dead", time.Minute, func() (string, bool) {
			r := c.try("machine", "confirm-dead", leader)
			return fmt.Sprint(r), r.code == 0
		})
	}
	c.eventually("its unit runs on "+other, failover, func() (string, bool) {
		units := c.units("o@1.service")
		return summary(units), strings.HasPrefix(summary(units), "o@1.service "+other+" active/running")
	})
}

// keepTheirs runs etcd on a machine, and hands the other two what they need to
// reach it.
func (c *cluster) keepTheirs(machine string) {
	c.Helper()
	theirs := filepath.Join(c.lab.Dir(machine), "lib/theirs")
	if err := os.MkdirAll(theirs, 0o700); err != nil {
		c.Fatal(err)
	}
	c.installHelper(machine, "etcd", "theirs/etcd")
	script, err := os.ReadFile("testdata/theirs.sh")
	if err != nil {
		c.Fatal(err)
	}
	c.must(machine, "bash", "-euc", string(script), "theirs", "10.77.0.11")
	c.letIn(theirs)
	unit, err := os.ReadFile("../cmd/clusterd/clusterd.service")
	if err != nil {
		c.Fatal(err)
	}
	for _, m := range []string{"m2", "m3"} {
		for _, name := range []string{"ca.crt", "client.crt", "client.key"} {
			text, err := os.ReadFile(filepath.Join(theirs, name))
			if err != nil {
				c.Fatal(err)
			}
			c.write(m, "/var/lib/theirs/"+name, string(text))
		}
		c.write(m, "/etc/clusterd/clusterd.conf", outsideConfig)
		c.write(m, "/etc/systemd/system/clusterd.service", string(unit))
	}
}

// letIn makes etcd require a user, and makes one that may only touch what is below
// /ours/. It speaks etcd's JSON; dir has a certificate for it.
func (c *cluster) letIn(dir string) {
	c.Helper()
	own, err := tls.LoadX509KeyPair(filepath.Join(dir, "client.crt"), filepath.Join(dir, "client.key"))
	if err != nil {
		c.Fatal(err)
	}
	ca, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		c.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.lab.Dial(ctx, address) }}}
	for _, call := range [][2]string{
		{"user/add", `{"name":"root","password":"secret"}`},
		{"user/grant", `{"user":"root","role":"root"}`},
		{"role/add", `{"name":"ours"}`},
		{"role/grant", `{"name":"ours","perm":{"permType":"READWRITE","key":"L291cnMv","range_end":"L291cnMw"}}`}, // /ours/ to /ours0
		{"user/add", `{"name":"clusterd","password":"right"}`},
		{"user/grant", `{"user":"clusterd","role":"ours"}`},
		{"enable", `{}`},
	} {
		answer, err := client.Post("https://10.77.0.11:2379/v3/auth/"+call[0], "application/json", strings.NewReader(call[1]))
		if err != nil {
			c.Fatal(err)
		}
		if answer.Body.Close(); answer.StatusCode != http.StatusOK {
			c.Fatalf("etcd: %s %s: %s", call[0], call[1], answer.Status)
		}
	}
}

// refusedByTheirs begins the cluster on a machine that has a wrong password.
func (c *cluster) refusedByTheirs(machine string) {
	c.Helper()
	c.write(machine, "/var/lib/theirs/password", "wrong\n")
	c.must(machine, "clusterd", "init", "--address", "10.77.0.12")
	c.must(machine, "systemctl", "start", "clusterd")
	c.eventually("clusterd says that the password is wrong", soon, func() (string, bool) {
		log := c.must(machine, "journalctl", "-u", "clusterd", "-o", "cat", "--no-pager")
		return log, strings.Contains(log, "log in to etcd at 10.77.0.11:2379 as clusterd: refused: ") && strings.Contains(log, "check EtcdUser= and EtcdPasswordFile=")
	})
}

// write puts a file on a machine that only root may read.
func (c *cluster) write(machine, path, text string) {
	c.Helper()
	c.must(machine, "sh", "-euc", `umask 077; mkdir -p "$(dirname "$1")"; printf %s "$2" >"$1"`, "write", path, text)
}
