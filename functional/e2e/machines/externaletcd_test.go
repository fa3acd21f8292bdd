package machines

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

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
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
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "outside", Bare: true})
	keepTheirs(c, "m1")
	refusedByTheirs(c, "m2")
	c.Write("m2", "/var/lib/theirs/password", "right\n")
	c.Must("m2", "systemctl", "restart", "clusterd")
	token := ""
	c.Eventually("the cluster has begun", cluster.Soon, func() (string, bool) {
		out, code := c.On("m2", "sh", "-c", "clusterctl token create 2>/dev/null")
		token = out
		return out, code == 0
	})
	c.Write("m3", "/var/lib/theirs/password", "right\n")
	c.Must("m3", "clusterd", "join", "--address", "10.77.0.13", token)
	c.Must("m3", "systemctl", "start", "clusterd")
	both := func() (string, bool) {
		r := c.Try("list-machines", "--no-legend", "--fields", "hostname,member,state")
		return fmt.Sprint(r), strings.Count(r.Stdout, "true") == 2 && strings.Count(r.Stdout, "alive") == 2
	}
	c.Eventually("m2 and m3 are control machines", cluster.Soon, both)

	c.Ctl("submit", c.File("o@.service", cluster.Sleeper("[X-Cluster]\nConflicts=o@*\n")))
	c.Ctl("start", "o@1", "o@2")
	before := c.Active("o@?")
	run := c.Identity(before["o@1.service"].Hostname, "o@1.service")
	c.Must("m1", "sh", "-c", "systemctl kill -s KILL etcd; systemctl restart etcd")
	c.Eventually("changes are made again", cluster.Soon, func() (string, bool) {
		r := c.Try("destroy", "o@2")
		return fmt.Sprint(r), r.Code == 0
	})
	if now := c.Identity(before["o@1.service"].Hostname, "o@1.service"); now != run {
		t.Errorf("etcd restarted, and so did o@1.service: %s, before %s", now, run)
	}

	c.Eventually("m2 and m3 are alive again", cluster.Soon, both)
	leader := ""
	c.Eventually("one of them leads", cluster.Soon, func() (string, bool) {
		var err error
		_, leader, err = controlplane.Members(c, "m3")
		return fmt.Sprint(leader, err), err == nil && leader != ""
	})
	other := strings.Trim(strings.Replace("m2 m3", leader, "", 1), " ")
	c.Ctl("move", "o@1", leader)
	if err := c.Lab.Kill(leader); err != nil {
		t.Fatal(err)
	}
	if r := c.Try("machine", "confirm-dead", leader); r.Code != 0 { // half of the machines is not more than half
		c.Eventually(leader+" is known to be dead", time.Minute, func() (string, bool) {
			r := c.Try("machine", "confirm-dead", leader)
			return fmt.Sprint(r), r.Code == 0
		})
	}
	c.Eventually("its unit runs on "+other, cluster.Failover, func() (string, bool) {
		units := c.Units("o@1.service")
		return cluster.Summary(units), strings.HasPrefix(cluster.Summary(units), "o@1.service "+other+" active/running")
	})
}

// keepTheirs runs etcd on a machine, and hands the other two what they need to
// reach it.
func keepTheirs(c *cluster.Cluster, machine string) {
	c.Helper()
	theirs := filepath.Join(c.Lab.Dir(machine), "lib/theirs")
	if err := os.MkdirAll(theirs, 0o700); err != nil {
		c.Fatal(err)
	}
	c.InstallHelper(machine, "etcd", "theirs/etcd")
	script, err := os.ReadFile("functional/testdata/theirs.sh")
	if err != nil {
		c.Fatal(err)
	}
	c.Must(machine, "bash", "-euc", string(script), "theirs", "10.77.0.11")
	letIn(c, theirs)
	unit, err := os.ReadFile("cmd/clusterd/clusterd.service")
	if err != nil {
		c.Fatal(err)
	}
	for _, m := range []string{"m2", "m3"} {
		for _, name := range []string{"ca.crt", "client.crt", "client.key"} {
			text, err := os.ReadFile(filepath.Join(theirs, name))
			if err != nil {
				c.Fatal(err)
			}
			c.Write(m, "/var/lib/theirs/"+name, string(text))
		}
		c.Write(m, "/etc/clusterd/clusterd.conf", outsideConfig)
		c.Write(m, "/etc/systemd/system/clusterd.service", string(unit))
	}
}

// letIn makes etcd require a user, and makes one that may only touch what is below
// /ours/. It speaks etcd's JSON; dir has a certificate for it.
func letIn(c *cluster.Cluster, dir string) {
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
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Lab.Dial(ctx, address) }}}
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
func refusedByTheirs(c *cluster.Cluster, machine string) {
	c.Helper()
	c.Write(machine, "/var/lib/theirs/password", "wrong\n")
	c.Must(machine, "clusterd", "init", "--address", "10.77.0.12")
	c.Must(machine, "systemctl", "start", "clusterd")
	c.Eventually("clusterd says that the password is wrong", cluster.Soon, func() (string, bool) {
		log := c.Must(machine, "journalctl", "-u", "clusterd", "-o", "cat", "--no-pager")
		return log, strings.Contains(log, "log in to etcd at 10.77.0.11:2379 as clusterd: refused: ") && strings.Contains(log, "check EtcdUser= and EtcdPasswordFile=")
	})
}
