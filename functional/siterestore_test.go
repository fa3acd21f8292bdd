package functional

import (
	"fmt"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/lab"
)

const restoreSite = machineAdd + "--restore backup.env --key backup.key "

const backedUpSite = `name: %s
services:
  web:
    image: busybox
    command: httpd -f -p 8080 -h /data
    init: true
    restart: always
    volumes: ["pages:/data"]
    x-cluster: {Route: %[1]s.example.org, RoutePort: 8080, UpdateSettle: 1s}
volumes:
  pages:
    x-cluster: {Backup: daily}
`

// twoSites runs the sites shop and blog on m1.
func twoSites(t *testing.T, o lab.Options) *fresh {
	o.Keep = *keep
	f := freshServers(t, o)
	f.unpack(nativeArchive(t, presentVersion))
	f.write("backup.env", f.serveSFTP(f.laptop))
	f.types(machineAdd + "root@m1 && clusterctl ingress enable")
	f.types("clusterctl secret set backup backup.env")
	for _, site := range []string{"shop", "blog"} {
		f.write(site+"/compose.yaml", fmt.Sprintf(backedUpSite, site))
		f.types("clusterctl apply --yes --timeout 3m " + site + "/compose.yaml")
		f.writesPage(site, "old "+site)
	}
	f.types("clusterctl volume backup --all && ssh-keygen -q -t ed25519 -N '' -f backup.key")
	f.types("clusterctl backup --schedule daily --to-key backup.key.pub")
	return f
}

func (f *fresh) writesPage(site, text string) {
	f.Helper()
	f.types("cd " + site + " && clusterctl compose exec -T web sh -c 'echo " + text + " >/data/index.html'")
}

func (f *fresh) seesPage(site, machine, text string) {
	f.Helper()
	f.answers("curl -sSfk -m 30 --connect-to ::"+machine+" https://"+site+".example.org", 0, text)
}

// The laptop still has the lost cluster's context, and the two new servers are behind NAT. The
// site notes has no backups.
func TestRestoreFromTheLaptopIsKilledAtEachStep(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restorekill", Machine: lab.Kind{Routed: true}})
	f.answers("clusterctl history --set shop", 0, "ann@"+f.laptop)
	f.write("notes/compose.yaml", strings.Replace(fmt.Sprintf(backedUpSite, "notes"), "x-cluster: {Backup: daily}", "", 1))
	f.types("clusterctl apply --yes --timeout 3m notes/compose.yaml && clusterctl backup --now")
	f.types("mkdir colleague && cp -r .config .local colleague")

	f.answers(restoreSite+"root@m2", 1, "still has a control machine")
	f.must("m1", "ufw", "insert", "1", "deny", "from", publicAddress("m2"))
	f.answers(restoreSite+"root@m2", 5, "still answers this client")
	f.ctl("lab", "kill", "m1")

	f.types("ssh-keygen -q -t ed25519 -N '' -f other.key && sed s/horse/mule/ backup.env >wrong.env")
	f.answers(restoreSite+"--key backup.key.pub root@m2", 2, "public key")
	f.answers(restoreSite+"--key other.key root@m2", 1, "read the backup")
	f.answers(restoreSite+"--restore wrong.env root@m2", 1, "wrong password")

	// The repository has moved since the backup.
	f.must(f.laptop, "mv", "/var/backups/repo", "/var/backups/moved")
	f.types("sed -i s/repo$/moved/ backup.env")
	f.write("kill-at", killAt)
	targets := []string{"root@m2", "root@m3"}
	kill := func(steps ...string) {
		for _, step := range steps {
			f.answers(fmt.Sprintf("sh kill-at %q --output json --restore backup.env --key backup.key %s",
				step, strings.Join(targets, " ")), 0, step)
			targets = append(targets[1:], targets[0])
		}
	}
	kill(": restore the cluster", ": start clusterd", ": join the cluster", "Restore application shop", "Change your DNS")
	f.writesPage("shop", "new shop")
	f.answers(restoreSite+strings.Join(targets, " "), 1, "shop.example.org  A     10.77.0.12", "Cluster backed up",
		"is restored, but has problems with", "notes_pages")
	f.types("cd notes && clusterctl compose down")
	f.seesPage("shop", "m2", "new shop")
	f.seesPage("blog", "m3", "old blog")
	f.answers("clusterctl volume backup --all && clusterctl machine remove m1", 0, "delete the DNS records")
	f.answers(restoreSite+"root@m2", 0, "nothing is restored")
	keyLine := strings.TrimSpace(f.types("sed -n 4p backup.key"))
	f.must("m2", "sh", "-c", `! grep -rlsF -D skip -- "$0" /etc /root /tmp /var/cache /var/log /var/lib/clusterd`, keyLine)

	asColleague := "export XDG_CONFIG_HOME=$HOME/colleague/.config XDG_STATE_HOME=$HOME/colleague/.local/state; "
	f.answers(asColleague+machineAdd+"root@m2 && clusterctl list-machines", 0, "hostname=m3")
}

// A site with a standby, and without an option on its route, comes back on a single server.
func TestSiteWithAStandbyTakesWritesAfterARestoreOnOneServer(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restoreone"})
	f.types(machineAdd + "root@m2 && sed -i 's/Backup: daily/&, Copies: 2/' shop/compose.yaml")
	f.types("clusterctl apply --yes --timeout 3m shop/compose.yaml")
	f.write("order", "#!/bin/sh\necho order >>/data/orders; sync; echo; cat /data/orders\n")
	f.types("clusterctl exec shop-web -- mkdir /data/cgi-bin")
	f.types("chmod +x order && cd shop && clusterctl compose cp ../order web:/data/cgi-bin/")
	answersOrder := func(machine, want string) {
		const post = "curl -sSk -m 20 -w %%{http_code} -d x --connect-to ::%s https://shop.example.org/cgi-bin/order"
		f.eventually("an order gets "+want, copyFailover, func() (string, bool) {
			out := f.tries(fmt.Sprintf(post, machine)).stdout
			return out, strings.HasSuffix(out, want)
		})
	}
	answersOrder("m1", "order\n200")
	f.types("clusterctl volume backup --all && clusterctl backup --now")
	f.ctl("lab", "kill", "m1")
	f.ctl("lab", "kill", "m2")

	f.answers(restoreSite+"root@m3", 1, "Volume shop_pages restored", "confirmed without a standby")
	f.seesPage("shop", "m3", "old shop")
	answersOrder("m3", "order\norder\n200")
	f.answers("clusterctl status; true", 0, "confirmed without a standby")
}

// reinstall leaves nothing of ours on a server. A virtual machine's ID often outlasts a reinstallation.
func (f *fresh) reinstall(server string) {
	f.must(server, "sh", "-ec", "systemctl disable clusterd; sync")
	f.ctl("lab", "kill", server)
	f.ctl("lab", "start", server)
	f.must(server, "sh", "-ec", `DEBIAN_FRONTEND=noninteractive dpkg --purge clusterd
		rm -rf /var/lib/clusterd* /var/lib/nsrun`)
}

func TestRestoreFromTheLaptopOnAReinstalledServer(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restoresame", Machines: 2, Machine: lab.Kind{Routed: true}})
	f.reinstall("m1")
	f.answers(machineAdd+"root@m1", 7, "--restore")
	f.answers(restoreSite+"root@m1", 0, "Volume shop_pages restored", "Volume blog_pages restored")
	f.seesPage("shop", "m1", "old shop")
	f.writesPage("shop", "new shop")
	f.types("clusterctl volume backup --all")

	// The next server has the old name and another ID, and has got an empty cluster by mistake.
	f.ctl("lab", "kill", "m1")
	f.must("m2", "hostname", "m1")
	f.types("rm -r .config .local && " + machineAdd + "root@m2")
	const giveUp = "systemctl stop clusterd && rm -r /var/lib/clusterd"
	f.answers(restoreSite+"root@m2", 5, giveUp)
	f.must("m2", "sh", "-c", giveUp)
	f.answers(restoreSite+"--context new root@m2", 0, "clusterctl context use new")
	f.seesPage("shop", "m2", "new shop")

	// The replaced server's disk has the keys.
	f.types("clusterctl context use new")
	f.answers("clusterctl status", 0, "1 problem", "next: clusterctl machine rotate-keys")
	f.answers("clusterctl machine rotate-keys --yes && clusterctl status", 0, "next: clusterctl ingress ca --replace")
	f.answers("clusterctl ingress ca --replace && clusterctl status", 0, "all is well")
	f.seesPage("shop", "m2", "new shop")
}

// The volume of the site uploads has always been empty, so no repetition could restore it. The second
// command reads the restored cluster's own backup, in which the timer is stopped.
func TestRestoreFromTheLaptopEndsWithoutABackup(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restoreends", Machines: 2, Machine: lab.Kind{Routed: true}})
	f.write("uploads/compose.yaml", fmt.Sprintf(backedUpSite, "uploads"))
	f.write("mail/mail.timer", "[Timer]\nOnCalendar=yearly\n")
	f.write("mail/mail.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n")
	f.types("clusterctl apply --yes --timeout 3m uploads/compose.yaml && clusterctl apply --yes mail")
	f.types("clusterctl backup --now")
	f.ctl("lab", "kill", "m1")

	const restore = restoreSite + "--leave-stopped mail.timer root@m2"
	f.answers(restore, 1, "uploads has never been backed up", "is restored, but has problems with")
	f.seesPage("shop", "m2", "old shop")
	f.answers("clusterctl machine remove --yes m1 && clusterctl volume promote --yes uploads_pages", 0)
	f.eventually("uploads starts with an empty volume", 2*soon, func() (string, bool) {
		r := f.tries("clusterctl is-active uploads-web")
		return r.String(), r.code == 0
	})
	f.answers(restore, 0, "nothing is restored")
}

// The lost machine's ID is in the restored registry, and that machine had the volumes.
func TestRestoreFromTheLaptopJoinsAReinstalledServer(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restorejoin", Machines: 2, Machine: lab.Kind{Routed: true}})
	f.reinstall("m1")
	f.answers(restoreSite+"root@m2 root@m1", 0, "Volume shop_pages restored", "Volume blog_pages restored")
	f.seesPage("shop", "m1", "old shop")
	f.seesPage("blog", "m2", "old blog")
	f.answers("clusterctl volume backup --all && clusterctl status", 0, "2 alive")
}

// The server keeps its ID, but not the volume, which has no backups.
func TestRestoreOnAReinstalledServerStartsNothingEmpty(t *testing.T) {
	takeTurn(t)
	f := twoSites(t, lab.Options{Name: "restoreempty", Machines: 1, Machine: lab.Kind{Routed: true}})
	withoutBackups := strings.NewReplacer("x-cluster: {Backup: daily}", "")
	f.write("notes/compose.yaml", withoutBackups.Replace(fmt.Sprintf(backedUpSite, "notes")))
	f.types("clusterctl apply --yes --timeout 3m notes/compose.yaml")
	f.writesPage("notes", "old notes")
	f.types("clusterctl backup --now")
	f.reinstall("m1")
	f.answers(restoreSite+"root@m1", 1, "Volume shop_pages restored", "is restored, but has problems with", "notes_pages")
	f.must("m1", "test", "!", "-e", "/var/lib/nsrun/volumes/notes_pages")
	f.types("clusterctl volume promote --yes notes_pages")
	f.eventually("notes starts with an empty volume", 2*soon, func() (string, bool) {
		r := f.tries("clusterctl is-active notes-web")
		return r.String(), r.code == 0
	})
}
