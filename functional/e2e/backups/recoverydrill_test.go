package backups

import (
	"regexp"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/diagnosis"
	"github.com/clusterd/clusterd/functional/harness/walkthrough"
)

// TestRepositoryOfTheClusterInADrill: failed backups are reported, wrong restores change nothing,
// and a drill beside production touches neither its machines nor its backups.
func TestRepositoryOfTheClusterInADrill(t *testing.T) {
	r, _ := siteWithBackups(t, "site-drill")
	r.Ctl("start", r.File("mailer.service", "[Service]\nExecStart=/bin/sleep infinity\n"))
	r.Ctl("start", r.File("lan.network", "[Network]\nDriver=overlay\n"),
		r.File("member.container", "[Container]\nImage=busybox\nExec=sleep infinity\nNetwork=lan.network\n"))
	writer := regexp.MustCompile(`cluster=[\w.]+`).FindString(inRepository(r, "snapshots --json"))
	inRepository(r, "backup --stdin --host clusterd-cluster --tag parcel=interrupted,"+writer+" </etc/passwd")
	r.Must("m3", "mv", "/var/backups/repo", "/var/backups/unmounted")
	r.Refused(1, []string{"is not there", "--new-repository"}, "backup", "--now")
	r.Must("m3", "mv", "-T", "/var/backups/unmounted", "/var/backups/repo")
	diagnosis.AdviceEnds(r.Cluster, "cluster backup", "clusterctl backup --now")
	if all := inRepository(r, "snapshots --json"); strings.Contains(all, "interrupted") {
		t.Errorf("an image that no backup names is kept: %s", all)
	}

	r.Do([]walkthrough.Shown{{Command: "tar -c backup.env backup.key | clusterctl lab shell m3 -- tar -x -C /root"},
		{Machine: "m3", Command: `ssh-keygen -q -t ed25519 -N '' -f other.key; sed s/correct/wrong/ backup.env >wrong.env
			cp -a /var/backups/repo damaged; sed 's|sftp:.*|/root/damaged|' backup.env >damaged.env; rm $(ls -S damaged/data/*/* | head -1)`}})
	for args, want := range map[string]string{
		"--key backup.key backup.env":          "still has a control machine (m1)",
		"--key other.key backup.env":           "doesn't decrypt it",
		"--key backup.key wrong.env":           "wrong password",
		"--key backup.key --check damaged.env": "image docker.io/library/shop",
		"--key backup.key --drill damaged.env": "--allow-missing-images",
	} {
		if code, out := r.Type(walkthrough.Shown{Machine: "m3", Command: "clusterd restore --yes --repository " +
			args}); code != 1 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, want %q in: %s", args, code, want, out)
		}
	}

	const listFiles = "find /var/backups/repo -printf '%p %T@\n' | sort" // a lock changes its directory's time
	before := r.Must("m3", "sh", "-c", listFiles)
	r.KeepsUnits("a drill", r.Active("web.service", "mailer.service"), func() {
		r.Do([]walkthrough.Shown{
			{Machine: "m3", Command: "clusterd restore --check --key backup.key --repository backup.env"},
			{Machine: "m3", Command: "clusterd restore --yes --drill --leave-stopped mailer --key backup.key --repository backup.env"},
			{Machine: "m3", Command: "systemctl start clusterd"},
			{Machine: "m3", Command: "clusterctl list-machines --fields hostname,state", Shows: []string{"m3 alive"}},
			{Machine: "m3", Command: "clusterctl restore --all --yes >restored 2>&1 || { cat restored; false; }"},
			{Machine: "m3", Command: "curl -sSk --connect-to ::localhost https://shop.example.org/", Shows: []string{"42 orders"}},
			{Machine: "m3", Command: "clusterctl list-units member", Shows: []string{"member.service …running…"}},
			{Machine: "m3", Command: "! systemctl is-active mailer"},
			{Machine: "m3", Command: `printf '[Container]\nImage=busybox\nExec=sleep infinity\nVolume=fresh:/data\n[X-Cluster]\nBackup=daily\n' >fresh.container
				clusterctl start ./fresh.container && clusterctl exec fresh touch /data/row`},
		})
		for _, args := range []string{"volume backup orders", "volume backup fresh --new-repository", "volume backup --all --take-over --yes",
			"backup --take-over --yes", "backup --schedule daily --to-key other.key.pub"} {
			if code, out := r.Type(walkthrough.Shown{Machine: "m3", Command: "clusterctl " + args}); code != 1 ||
				!strings.Contains(out, "this cluster is a drill") {
				t.Errorf("%s: exit code %d: %s", args, code, out)
			}
		}
		_, advice := r.Type(walkthrough.Shown{Machine: "m3", Command: "cat restored; clusterctl status; clusterctl volume problems"})
		if strings.Contains(advice, "take-over") || strings.Contains(advice, "volume backup ") {
			t.Errorf("the drill is advised to make backups: %s", advice)
		}
	})
	if after := r.Must("m3", "sh", "-c", listFiles); after != before {
		t.Errorf("production's files were\n%s\nand are\n%s", before, after)
	}
	r.Ctl("volume", "backup", "orders")

	// A directory is outside clusterd's sandbox.
	r.SetSecret("local", "RESTIC_REPOSITORY=/var/backups/local\nRESTIC_PASSWORD=horse\n")
	r.Do([]walkthrough.Shown{{Command: "clusterctl backup --schedule weekly --secret local --to-key backup.key.pub", Shows: []string{"Cluster backed up as …"}},
		{Machine: "m1", Command: "rm -r /var/backups/local; clusterctl backup --now --new-repository"},
		{Command: "clusterctl backup --status", Shows: []string{"Schedule: weekly", "Last: …pushed images: 1"}}})
}
