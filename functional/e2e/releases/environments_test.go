package releases

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
)

// clientsOfDB are a database with a published port, and one client of each kind.
var clientsOfDB = map[string]string{
	"sql.container":    "[Container]\nImage=busybox\nPublishPort=8095:80\nSecret=greeting\nExec=httpd -f -h /run/secrets\nStopSignal=KILL\n",
	"bridge.container": netprobe.WithResolvers,
	"host.container":   netprobe.WithResolvers + "Network=host\n",
	// Its command runs beside the container, and asks a server of its own choice.
	"direct.container": netprobe.WithResolvers + "[Service]\nExecReload=sh -c 'busybox nslookup -type=a sql. 169.254.86.53 >/var/lib/resolver/%n; true'\n",
	"plain.service": "[Service]\nLoadCredential=greeting\nStateDirectory=plain\nExecStartPre=cp %d/greeting /var/lib/plain/\nExecStart=sleep infinity\n" +
		"[X-Cluster]\nMachineID=m2\n", // m1 has systemd-resolved, which knows no short names
}

// deployBadCommit runs the page's recipe three times. The first may only join the timer's run.
const deployBadCommit = `echo Entrypoint=false >>staging/web.container.d/staging.conf
git -c user.name=ci -c user.email=ci@example.org commit -qm bad staging
tar -c -C .git . | clusterctl shell m1 -- tar -x --no-same-owner -C /srv/shop.git
for run in 1 2 3; do clusterctl start pull-shop.service || true; done
echo failures: $(clusterctl history --set shop-staging | grep -c 'rolled back')`

// TestEnvironments types the page on staging, with its timer that pulls a git repository. Then
// two copies of a directory run side by side, and neither reaches the other's database.
func TestEnvironments(t *testing.T) {
	cluster.TakeTurn(t)
	r := walkthrough.NewReader(t, cluster.Boot(t, lab.Options{Name: "environments", Machines: 2, Profiles: []lab.Profile{lab.UFW, lab.Nftables}}).Lab)
	netprobe.InstallResolvers(r.Cluster, "m1", "m2")
	r.Do(r.Steps("staging"))
	r.Eventually("staging runs the commit", cluster.Soon, func() (string, bool) {
		_, env := console.Shell(r.Cluster, r.Dir, "clusterctl exec shop-staging-web env")
		return env, strings.Contains(env, "LOG=trace")
	})
	if _, out := console.Shell(r.Cluster, r.Dir, deployBadCommit); !strings.HasSuffix(out, "\nfailures: 1\n") {
		t.Errorf("want one try of a commit that fails:\n%s", out)
	}

	dir := filepath.Join(r.Dir, "clients")
	for name, text := range clientsOfDB {
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if code, out := console.Shell(r.Cluster, r.Dir, "echo test | clusterctl secret set test-greeting && clusterctl apply --yes clients && clusterctl apply --yes --as test clients"); code != 0 {
		t.Fatal(out)
	}
	// get is what a unit gets from a server; empty: nothing.
	get := func(client, host string) string {
		_, out := console.Shell(r.Cluster, r.Dir, "clusterctl exec "+client+" busybox wget -qO- http://"+host+"/greeting 2>/dev/null")
		return strings.TrimSpace(out)
	}
	gets := func(client, host, want string) {
		t.Helper()
		r.Eventually(client+" gets "+want+" from "+host, cluster.Soon, func() (string, bool) {
			got := get(client, host)
			if got != want && got != "" {
				t.Fatalf("%s has reached %s as %s", client, got, host)
			}
			return got, got == want
		})
	}
	kinds, hosts := []string{"bridge", "host", "plain"}, []string{"sql:8095", "sql.cluster.internal:8095"}
	for _, kind := range kinds {
		for _, host := range hosts {
			gets(kind, host, "production")
			gets("test-"+kind, host, "test")
		}
	}
	gets("shop-staging-web", "sql:8095", "") // a unit of another set
	r.Ctl("apply", "--yes", "--as", "part",
		r.Cluster.DirWith(map[string]string{"bridge.container": netprobe.WithResolvers}))
	netprobe.Resolves(r.Cluster, "part-bridge", "sql", "") // it never had one
	if got := r.Ctl("exec", "test-plain", "cat", "/var/lib/test-plain/greeting"); strings.TrimSpace(got) != "test" {
		t.Errorf("the plain service's credential and directory: %q", got)
	}

	for _, prefix := range []string{"", "test-"} {
		want := netprobe.IPv4.FindString(r.Ctl("names", prefix+"sql"))
		r.Ctl("reload", prefix+"direct")
		if got := r.Ctl("exec", prefix+"direct", "cat", "/resolver/"+prefix+"direct.service"); want == "" || !strings.Contains(got, want) {
			t.Errorf("%sdirect finds sql at\n%s\nwant %s", prefix, got, want)
		}
		if got := r.Ctl("exec", prefix+"host", "nslookup", "-type=a", "sql.", "127.0.86.53"); !strings.Contains(got, want) {
			t.Errorf("%shost finds sql at\n%s\nwant %s", prefix, got, want)
		}
	}

	r.Ctl("stop", "test-sql", "shop-staging-db")
	for _, kind := range kinds {
		for _, host := range append(hosts, "sql.cluster.internal.:8095") {
			gets("test-"+kind, host, "")
			gets(kind, host, "production")
		}
	}
	if code, out := console.Shell(r.Cluster, r.Dir, "clusterctl exec shop-staging-web busybox ping -c1 db"); code == 0 || !strings.Contains(out, "bad address") {
		t.Errorf("staging's db is stopped, and the name leads somewhere:\n%s", out)
	}

	findsNoSQL := func() {
		t.Helper()
		for _, kind := range kinds {
			gets("test-"+kind, "sql:8095", "")
			gets(kind, "sql.cluster.internal:8095", "production")
		}
		netprobe.Resolves(r.Cluster, "test-bridge", "sql", "")
		netprobe.Resolves(r.Cluster, "test-host", "sql", "")
	}
	r.Ctl("destroy", "test-sql")
	findsNoSQL()

	// With another port, staging's database can run on production's machine.
	machine := "m" + strings.TrimPrefix(netprobe.IPv4.FindString(r.Ctl("names", "sql")), "10.77.0.1")
	moved := strings.Replace(clientsOfDB["sql.container"], "8095", "8096", 1) + "[X-Cluster]\nMachineID=" + machine + "\n"
	r.Ctl("apply", "--yes", "--as", "test", dir, r.Cluster.DirWith(map[string]string{"sql.container": moved}))
	gets("test-bridge", "test-sql:8096", "test")
	findsNoSQL()

	callsRoutedNames(r.Cluster)
}
