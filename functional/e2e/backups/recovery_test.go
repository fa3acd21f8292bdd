package backups

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
	"github.com/clusterd/clusterd/functional/lab"
)

// siteWithBackups types the first section of the page on recovery, and returns its other steps.
// m1 is the control machine, and only m2 has the image. m3 is in no cluster, and has the repository.
func siteWithBackups(t *testing.T, name string) (*walkthrough.Reader, []walkthrough.Shown) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: name, Machines: 3, Bare: true})
	storage.ServeSFTP(c, "m3")
	controlplane.FoundOnM1(c, "m2")
	c.Ctl("machine", "drain", "m1")
	c.Must("m1", "sh", "-ec", `cd /root; nsrun pull -q busybox; nsrun tag busybox shop:1; nsrun save -o shop.tar shop:1; nsrun rmi shop:1
		clusterctl image push --copies 1 shop.tar`)
	c.Ctl("machine", "restore", "m1")
	c.Ctl("ingress", "enable", "--machines", "m1")
	r := walkthrough.NewReader(t, c.Lab)
	steps := r.Steps("recovery")
	prepared := 1 + slices.IndexFunc(steps, func(s walkthrough.Shown) bool {
		return strings.Contains(s.Command, "--schedule")
	})
	served := walkthrough.Shown{Machine: "m1", Command: "curl -sSk --connect-to ::localhost https://shop.example.org/"} // so the backup has its certificate
	r.Do(slices.Insert(slices.Clone(steps[:prepared]), prepared-1, served))
	return r, steps[prepared:]
}

// inRepository runs plain restic, with only the repository's password.
func inRepository(r *walkthrough.Reader, args string) string {
	r.Helper()
	return r.Must("m3", "sh", "-c", "RESTIC_PASSWORD=correct-horse-battery restic --no-cache --no-lock -r /var/backups/repo "+args)
}

// TestRecovery types the page on recovery, which ends with the loss of all machines.
func TestRecovery(t *testing.T) {
	r, steps := siteWithBackups(t, "recovery")
	r.Must("m1", "clusterctl", "image", "push", "/root/shop.tar") // a second copy, to outlast m2
	certificate := func(m string) string {
		return r.Must(m, "sh", "-c", "openssl s_client -connect localhost:443 -servername shop.example.org </dev/null 2>/dev/null | openssl x509")
	}
	before := certificate("m1")
	takeOver := slices.IndexFunc(steps, func(s walkthrough.Shown) bool { return s.Command == "clusterctl backup --take-over --yes" })
	r.Do(steps[:takeOver])
	r.At = "m3"
	r.Refused(1, []string{"paused"}, "backup", "--now")
	if out := diagnosis.AdviceEnds(r.Cluster, "is paused since the cluster was restored",
		"clusterctl backup --take-over"); walkthrough.Lacking(out, steps[takeOver], nil) != "" {
		t.Errorf("the take-over prints %s", out)
	}
	r.Do(steps[takeOver+1:])
	if got := r.Ctl("exec", "web", "cat", "/run/secrets/token"); strings.TrimSpace(got) != "real" {
		t.Errorf("the secret is %q", got)
	}
	if certificate("m3") != before {
		t.Error("the site has another certificate")
	}
	if all := inRepository(r, "snapshots --json"); strings.Count(all, "/registry.age") != 2 ||
		strings.Count(all, "/image.age") != 1 {
		t.Errorf("want two backups that share their image: %s", all)
	}
	if got := inRepository(r, "dump --tag kind=registry latest /registry.age"); !strings.HasPrefix(got, "age-encryption.org/") {
		t.Errorf("the password alone reads %.50q", got)
	}
	diagnosis.AdviceEnds(r.Cluster, "keys have left the cluster", "clusterctl machine rotate-keys") // on a lost machine's disk
	diagnosis.AdviceEnds(r.Cluster, "root of the ingress is exposed", "clusterctl ingress ca --replace")
	r.Eventually("no problem is left", cluster.Soon, func() (string, bool) {
		seen := r.Ctl("status")
		return seen, !strings.Contains(seen, "next:")
	})
}
