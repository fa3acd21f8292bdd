package functional

import (
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

// siteWithBackups types the first section of the page on recovery, and returns its other steps.
// m1 is the control machine, and only m2 has the image. m3 is in no cluster, and has the repository.
func siteWithBackups(t *testing.T, name string) (*reader, []shown) {
	takeTurn(t)
	c := ownCluster(t, lab.Options{Name: name, Machines: 3, Bare: true})
	c.serveSFTP("m3")
	c.foundOnM1("m2")
	c.ctl("machine", "drain", "m1")
	c.must("m1", "sh", "-ec", `cd /root; nsrun pull -q busybox; nsrun tag busybox shop:1; nsrun save -o shop.tar shop:1; nsrun rmi shop:1
		clusterctl image push --copies 1 shop.tar`)
	c.ctl("machine", "restore", "m1")
	c.ctl("ingress", "enable", "--machines", "m1")
	r := newReader(t, c.lab)
	steps := r.steps("recovery")
	prepared := 1 + slices.IndexFunc(steps, func(s shown) bool { return strings.Contains(s.command, "--schedule") })
	served := shown{machine: "m1", command: "curl -sSk --connect-to ::localhost https://shop.example.org/"} // so the backup has its certificate
	r.do(slices.Insert(slices.Clone(steps[:prepared]), prepared-1, served))
	return r, steps[prepared:]
}

// inRepository runs plain restic, with only the repository's password.
func (r *reader) inRepository(args string) string {
	r.Helper()
	return r.must("m3", "sh", "-c", "RESTIC_PASSWORD=correct-horse-battery restic --no-cache --no-lock -r /var/backups/repo "+args)
}

// TestRecovery types the page on recovery, which ends with the loss of all machines.
func TestRecovery(t *testing.T) {
	r, steps := siteWithBackups(t, "recovery")
	r.must("m1", "clusterctl", "image", "push", "/root/shop.tar") // a second copy, to outlast m2
	certificate := func(m string) string {
		return r.must(m, "sh", "-c", "openssl s_client -connect localhost:443 -servername shop.example.org </dev/null 2>/dev/null | openssl x509")
	}
	before := certificate("m1")
	takeOver := slices.IndexFunc(steps, func(s shown) bool { return s.command == "clusterctl backup --take-over --yes" })
	r.do(steps[:takeOver])
	r.at = "m3"
	r.refused(1, []string{"paused"}, "backup", "--now")
	if out := r.adviceEnds("is paused since the cluster was restored", "clusterctl backup --take-over"); lacking(out, steps[takeOver], nil) != "" {
		t.Errorf("the take-over prints %s", out)
	}
	r.do(steps[takeOver+1:])
	if got := r.ctl("exec", "web", "cat", "/run/secrets/token"); strings.TrimSpace(got) != "real" {
		t.Errorf("the secret is %q", got)
	}
	if certificate("m3") != before {
		t.Error("the site has another certificate")
	}
	if all := r.inRepository("snapshots --json"); strings.Count(all, "/registry.age") != 2 || strings.Count(all, "/image.age") != 1 {
		t.Errorf("want two backups that share their image: %s", all)
	}
	if got := r.inRepository("dump --tag kind=registry latest /registry.age"); !strings.HasPrefix(got, "age-encryption.org/") {
		t.Errorf("the password alone reads %.50q", got)
	}
	r.adviceEnds("keys have left the cluster", "clusterctl machine rotate-keys") // on a lost machine's disk
	r.adviceEnds("root of the ingress is exposed", "clusterctl ingress ca --replace")
	r.eventually("no problem is left", soon, func() (string, bool) {
		seen := r.ctl("status")
		return seen, !strings.Contains(seen, "next:")
	})
}
