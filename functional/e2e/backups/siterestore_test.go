package backups

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/freshlab"
	"github.com/clusterd/clusterd/functional/lab"
)

// The laptop still has the lost cluster's context, and the two new servers are behind NAT. The
// site notes has no backups.
func TestRestoreFromTheLaptopIsKilledAtEachStep(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restorekill", Machine: lab.Kind{Routed: true}})
	f.Answers("clusterctl history --set shop", 0, "ann@"+f.Laptop)
	f.Write("notes/compose.yaml", strings.Replace(fmt.Sprintf(freshlab.BackedUpSite, "notes"), "x-cluster: {Backup: daily}", "", 1))
	f.Type("clusterctl apply --yes --timeout 3m notes/compose.yaml && clusterctl backup --now")
	f.Type("mkdir colleague && cp -r .config .local colleague")

	f.Answers(freshlab.RestoreSite+"root@m2", 1, "still has a control machine")
	f.Must("m1", "ufw", "insert", "1", "deny", "from", cluster.PublicAddress("m2"))
	f.Answers(freshlab.RestoreSite+"root@m2", 5, "still answers this client")
	f.Ctl("lab", "kill", "m1")

	f.Type("ssh-keygen -q -t ed25519 -N '' -f other.key && sed s/horse/mule/ backup.env >wrong.env")
	f.Answers(freshlab.RestoreSite+"--key backup.key.pub root@m2", 2, "public key")
	f.Answers(freshlab.RestoreSite+"--key other.key root@m2", 1, "read the backup")
	f.Answers(freshlab.RestoreSite+"--restore wrong.env root@m2", 1, "wrong password")

	// The repository has moved since the backup.
	f.Must(f.Laptop, "mv", "/var/backups/repo", "/var/backups/moved")
	f.Type("sed -i s/repo$/moved/ backup.env")
	f.Write("kill-at", freshlab.KillAt)
	targets := []string{"root@m2", "root@m3"}
	kill := func(steps ...string) {
		for _, step := range steps {
			f.Answers(fmt.Sprintf("sh kill-at %q --output json --restore backup.env --key backup.key %s",
				step, strings.Join(targets, " ")), 0, step)
			targets = append(targets[1:], targets[0])
		}
	}
	kill(": restore the cluster", ": start clusterd", ": join the cluster", "Restore application shop", "Change your DNS")
	f.WritesPage("shop", "new shop")
	f.Answers(freshlab.RestoreSite+strings.Join(targets, " "), 1, "shop.example.org  A     10.77.0.12", "Cluster backed up",
		"is restored, but has problems with", "notes_pages")
	f.Type("cd notes && clusterctl compose down")
	f.SeesPage("shop", "m2", "new shop")
	f.SeesPage("blog", "m3", "old blog")
	f.Answers("clusterctl volume backup --all && clusterctl machine remove m1", 0, "delete the DNS records")
	f.Answers(freshlab.RestoreSite+"root@m2", 0, "nothing is restored")
	keyLine := strings.TrimSpace(f.Type("sed -n 4p backup.key"))
	f.Must("m2", "sh", "-c", `! grep -rlsF -D skip -- "$0" /etc /root /tmp /var/cache /var/log /var/lib/clusterd`, keyLine)

	asColleague := "export XDG_CONFIG_HOME=$HOME/colleague/.config XDG_STATE_HOME=$HOME/colleague/.local/state; "
	f.Answers(asColleague+freshlab.MachineAdd+"root@m2 && clusterctl list-machines", 0, "hostname=m3")
}

// A site with a standby, and without an option on its route, comes back on a single server.
func TestSiteWithAStandbyTakesWritesAfterARestoreOnOneServer(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restoreone"})
	f.Type(freshlab.MachineAdd + "root@m2 && sed -i 's/Backup: daily/&, Copies: 2/' shop/compose.yaml")
	f.Type("clusterctl apply --yes --timeout 3m shop/compose.yaml")
	f.Write("order", "#!/bin/sh\necho order >>/data/orders; sync; echo; cat /data/orders\n")
	f.Type("clusterctl exec shop-web -- mkdir /data/cgi-bin")
	f.Type("chmod +x order && cd shop && clusterctl compose cp ../order web:/data/cgi-bin/")
	answersOrder := func(machine, want string) {
		const post = "curl -sSk -m 20 -w %%{http_code} -d x --connect-to ::%s https://shop.example.org/cgi-bin/order"
		f.Eventually("an order gets "+want, cluster.CopyFailover, func() (string, bool) {
			out := f.Tries(fmt.Sprintf(post, machine)).Stdout
			return out, strings.HasSuffix(out, want)
		})
	}
	answersOrder("m1", "order\n200")
	f.Type("clusterctl volume backup --all && clusterctl backup --now")
	f.Ctl("lab", "kill", "m1")
	f.Ctl("lab", "kill", "m2")

	f.Answers(freshlab.RestoreSite+"root@m3", 1, "Volume shop_pages restored", "confirmed without a standby")
	f.SeesPage("shop", "m3", "old shop")
	answersOrder("m3", "order\norder\n200")
	f.Answers("clusterctl status; true", 0, "confirmed without a standby")
}

// reinstall leaves nothing of ours on a server. A virtual machine's ID often outlasts a reinstallation.
func reinstall(f *freshlab.Hosts, server string) {
	f.Must(server, "sh", "-ec", "systemctl disable clusterd; sync")
	f.Ctl("lab", "kill", server)
	f.Ctl("lab", "start", server)
	f.Must(server, "sh", "-ec", `DEBIAN_FRONTEND=noninteractive dpkg --purge clusterd
		rm -rf /var/lib/clusterd* /var/lib/nsrun`)
}

func TestRestoreFromTheLaptopOnAReinstalledServer(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restoresame", Machines: 2, Machine: lab.Kind{Routed: true}})
	reinstall(f, "m1")
	f.Answers(freshlab.MachineAdd+"root@m1", 7, "--restore")
	f.Answers(freshlab.RestoreSite+"root@m1", 0, "Volume shop_pages restored", "Volume blog_pages restored")
	f.SeesPage("shop", "m1", "old shop")
	f.WritesPage("shop", "new shop")
	f.Type("clusterctl volume backup --all")

	// The next server has the old name and another ID, and has got an empty cluster by mistake.
	f.Ctl("lab", "kill", "m1")
	f.Must("m2", "hostname", "m1")
	f.Type("rm -r .config .local && " + freshlab.MachineAdd + "root@m2")
	const giveUp = "systemctl stop clusterd && rm -r /var/lib/clusterd"
	f.Answers(freshlab.RestoreSite+"root@m2", 5, giveUp)
	f.Must("m2", "sh", "-c", giveUp)
	f.Answers(freshlab.RestoreSite+"--context new root@m2", 0, "clusterctl context use new")
	f.SeesPage("shop", "m2", "new shop")

	// The replaced server's disk has the keys.
	f.Type("clusterctl context use new")
	f.Answers("clusterctl status", 0, "1 problem", "next: clusterctl machine rotate-keys")
	f.Answers("clusterctl machine rotate-keys --yes && clusterctl status", 0, "next: clusterctl ingress ca --replace")
	f.Answers("clusterctl ingress ca --replace && clusterctl status", 0, "all is well")
	f.SeesPage("shop", "m2", "new shop")
}

// The volume of the site uploads has always been empty, so no repetition could restore it. The second
// command reads the restored cluster's own backup, in which the timer is stopped.
func TestRestoreFromTheLaptopEndsWithoutABackup(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restoreends", Machines: 2, Machine: lab.Kind{Routed: true}})
	f.Write("uploads/compose.yaml", fmt.Sprintf(freshlab.BackedUpSite, "uploads"))
	f.Write("mail/mail.timer", "[Timer]\nOnCalendar=yearly\n")
	f.Write("mail/mail.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n")
	f.Type("clusterctl apply --yes --timeout 3m uploads/compose.yaml && clusterctl apply --yes mail")
	f.Type("clusterctl backup --now")
	f.Ctl("lab", "kill", "m1")

	const restore = freshlab.RestoreSite + "--leave-stopped mail.timer root@m2"
	f.Answers(restore, 1, "uploads has never been backed up", "is restored, but has problems with")
	f.SeesPage("shop", "m2", "old shop")
	f.Answers("clusterctl machine remove --yes m1 && clusterctl volume promote --yes uploads_pages", 0)
	f.Eventually("uploads starts with an empty volume", 2*cluster.Soon, func() (string, bool) {
		r := f.Tries("clusterctl is-active uploads-web")
		return r.String(), r.Code == 0
	})
	f.Answers(restore, 0, "nothing is restored")
}

// The lost machine's ID is in the restored registry, and that machine had the volumes.
func TestRestoreFromTheLaptopJoinsAReinstalledServer(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restorejoin", Machines: 2, Machine: lab.Kind{Routed: true}})
	reinstall(f, "m1")
	f.Answers(freshlab.RestoreSite+"root@m2 root@m1", 0, "Volume shop_pages restored", "Volume blog_pages restored")
	f.SeesPage("shop", "m1", "old shop")
	f.SeesPage("blog", "m2", "old blog")
	f.Answers("clusterctl volume backup --all && clusterctl status", 0, "2 alive")
}

// The server keeps its ID, but not the volume, which has no backups.
func TestRestoreOnAReinstalledServerStartsNothingEmpty(t *testing.T) {
	cluster.TakeTurn(t)
	f := freshlab.TwoSites(t, lab.Options{Name: "restoreempty", Machines: 1, Machine: lab.Kind{Routed: true}})
	withoutBackups := strings.NewReplacer("x-cluster: {Backup: daily}", "")
	f.Write("notes/compose.yaml", withoutBackups.Replace(fmt.Sprintf(freshlab.BackedUpSite, "notes")))
	f.Type("clusterctl apply --yes --timeout 3m notes/compose.yaml")
	f.WritesPage("notes", "old notes")
	f.Type("clusterctl backup --now")
	reinstall(f, "m1")
	f.Answers(freshlab.RestoreSite+"root@m1", 1, "Volume shop_pages restored", "is restored, but has problems with", "notes_pages")
	f.Must("m1", "test", "!", "-e", "/var/lib/nsrun/volumes/notes_pages")
	f.Type("clusterctl volume promote --yes notes_pages")
	f.Eventually("notes starts with an empty volume", 2*cluster.Soon, func() (string, bool) {
		r := f.Tries("clusterctl is-active notes-web")
		return r.String(), r.Code == 0
	})
}
