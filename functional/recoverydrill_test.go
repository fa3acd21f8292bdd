package functional

import (
	"regexp"
	"strings"
	"testing"
)

// TestRepositoryOfTheClusterInADrill: failed backups are reported, wrong restores change nothing,
// and a drill beside production touches neither its machines nor its backups.
func TestRepositoryOfTheClusterInADrill(t *testing.T) {
	r, _ := siteWithBackups(t, "site-drill")
	r.ctl("start", r.file("mailer.service", "[Service]\nExecStart=/bin/sleep infinity\n"))
	r.ctl("start", r.file("lan.network", "[Network]\nDriver=overlay\n"), r.file("member.container", "[Container]\nImage=busybox\nExec=sleep infinity\nNetwork=lan.network\n"))
	writer := regexp.MustCompile(`cluster=[\w.]+`).FindString(r.inRepository("snapshots --json"))
	r.inRepository("backup --stdin --host clusterd-cluster --tag parcel=interrupted," + writer + " </etc/passwd")
	r.must("m3", "mv", "/var/backups/repo", "/var/backups/unmounted")
	r.refused(1, []string{"is not there", "--new-repository"}, "backup", "--now")
	r.must("m3", "mv", "-T", "/var/backups/unmounted", "/var/backups/repo")
	r.adviceEnds("cluster backup", "clusterctl backup --now")
	if all := r.inRepository("snapshots --json"); strings.Contains(all, "interrupted") {
		t.Errorf("an image that no backup names is kept: %s", all)
	}

	r.do([]shown{{command: "tar -c backup.env backup.key | clusterctl lab shell m3 -- tar -x -C /root"},
		{machine: "m3", command: `ssh-keygen -q -t ed25519 -N '' -f other.key; sed s/correct/wrong/ backup.env >wrong.env
			cp -a /var/backups/repo damaged; sed 's|sftp:.*|/root/damaged|' backup.env >damaged.env; rm $(ls -S damaged/data/*/* | head -1)`}})
	for args, want := range map[string]string{
		"--key backup.key backup.env":          "still has a control machine (m1)",
		"--key other.key backup.env":           "doesn't decrypt it",
		"--key backup.key wrong.env":           "wrong password",
		"--key backup.key --check damaged.env": "image docker.io/library/shop",
		"--key backup.key --drill damaged.env": "--allow-missing-images",
	} {
		if code, out := r.types(shown{machine: "m3", command: "clusterd restore --yes --repository " + args}); code != 1 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, want %q in: %s", args, code, want, out)
		}
	}

	const listFiles = "find /var/backups/repo -printf '%p %T@\n' | sort" // a lock changes its directory's time
	before := r.must("m3", "sh", "-c", listFiles)
	r.keepsUnits("a drill", r.active("web.service", "mailer.service"), func() {
		r.do([]shown{
			{machine: "m3", command: "clusterd restore --check --key backup.key --repository backup.env"},
			{machine: "m3", command: "clusterd restore --yes --drill --leave-stopped mailer --key backup.key --repository backup.env"},
			{machine: "m3", command: "systemctl start clusterd"},
			{machine: "m3", command: "clusterctl list-machines --fields hostname,state", shows: []string{"m3 alive"}},
			{machine: "m3", command: "clusterctl restore --all --yes >restored 2>&1 || { cat restored; false; }"},
			{machine: "m3", command: "curl -sSk --connect-to ::localhost https://shop.example.org/", shows: []string{"42 orders"}},
			{machine: "m3", command: "clusterctl list-units member", shows: []string{"member.service …running…"}},
			{machine: "m3", command: "! systemctl is-active mailer"},
			{machine: "m3", command: `printf '[Container]\nImage=busybox\nExec=sleep infinity\nVolume=fresh:/data\n[X-Cluster]\nBackup=daily\n' >fresh.container
				clusterctl start ./fresh.container && clusterctl exec fresh touch /data/row`},
		})
		for _, args := range []string{"volume backup orders", "volume backup fresh --new-repository", "volume backup --all --take-over --yes",
			"backup --take-over --yes", "backup --schedule daily --to-key other.key.pub"} {
			if code, out := r.types(shown{machine: "m3", command: "clusterctl " + args}); code != 1 || !strings.Contains(out, "this cluster is a drill") {
				t.Errorf("%s: exit code %d: %s", args, code, out)
			}
		}
		_, advice := r.types(shown{machine: "m3", command: "cat restored; clusterctl status; clusterctl volume problems"})
		if strings.Contains(advice, "take-over") || strings.Contains(advice, "volume backup ") {
			t.Errorf("the drill is advised to make backups: %s", advice)
		}
	})
	if after := r.must("m3", "sh", "-c", listFiles); after != before {
		t.Errorf("production's files were\n%s\nand are\n%s", before, after)
	}
	r.ctl("volume", "backup", "orders")

	// A directory is outside clusterd's sandbox.
	r.setSecret("local", "RESTIC_REPOSITORY=/var/backups/local\nRESTIC_PASSWORD=horse\n")
	r.do([]shown{{command: "clusterctl backup --schedule weekly --secret local --to-key backup.key.pub", shows: []string{"Cluster backed up as …"}},
		{machine: "m1", command: "rm -r /var/backups/local; clusterctl backup --now --new-repository"},
		{command: "clusterctl backup --status", shows: []string{"Schedule: weekly", "Last: …pushed images: 1"}}})
}
