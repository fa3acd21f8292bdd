package upgrades

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/controlplane"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/harness/website"
)

// guestbookFiles is a compose project. The front passes each request over the overlay network to
// the store, which adds a line to its volume.
const guestbookFiles = `
-- compose.yaml --
name: book
x-server: &server
  image: book:1
  stop_signal: SIGKILL
  restart: always
  command: sh -c 'mkdir -p /www/cgi-bin && cp /etc/sign /www/cgi-bin/ && chmod +x /www/cgi-bin/sign && exec httpd -f -p 8080 -h /www'
  healthcheck: {test: "nc 127.0.0.1 8080 </dev/null", interval: 1s}
services:
  front:
    <<: *server
    environment: {EDITION: first}
    volumes: ["./front.sh:/etc/sign:ro"]
    x-cluster:
      Route:
        - book.example.test
        - sure.example.test confirm=always
        - safe.example.test confirm=replicated
        - staff.example.test allow=192.0.2.0/24
      RoutePort: 8080
      Prefer: hostname=m1
      UpdateSettle: 1
  store:
    <<: *server
    volumes: ["./store.sh:/etc/sign:ro", "data:/data"]
    x-cluster: {Backup: yearly, Prefer: hostname=m2, UpdateSettle: 1}
volumes:
  data:
    x-cluster: {Copies: 2}
-- front.sh --
#!/bin/sh
answer=$(wget -qO- "http://store:8080/cgi-bin/sign?$QUERY_STRING" 2>&1) || printf 'Status: 502 Bad Gateway\r\n'
printf 'Content-Type: text/plain\r\n\r\n%s\n' "$EDITION $answer"
-- store.sh --
#!/bin/sh
[ -z "$QUERY_STRING" ] || echo "$QUERY_STRING" >>/data/guests
printf 'Content-Type: text/plain\r\n\r\n%s signed\n' "$(cat /which)"
`

const (
	guestbookHost = "book.example.test"
	// guestbookURL writes its query, if it has one, into the volume.
	guestbookURL = "https://" + guestbookHost + "/cgi-bin/sign"
	// confirmedURL does the same, and answers when the standby has the line.
	confirmedURL = "https://sure.example.test/cgi-bin/sign"
	// guestsBeforeUpgrade is the volume's content after deploy. Its backup has only the first line.
	guestsBeforeUpgrade = "backup\nsnapshot\nlatest\n"
)

// guestbook is a cluster of three or more machines that stores most kinds of records. Whatever
// the checks need from deploy is in /root/sample of m1, so they also work on a stored sample.
type guestbook struct{ *cluster.Cluster }

// deploy uses only the programs on the machines.
func (g guestbook) deploy() {
	g.Helper()
	g.Must("m1", "mkdir", "-p", "/root/sample/book")
	dir := console.Unpack(g.Cluster, guestbookFiles)
	for _, name := range []string{"compose.yaml", "front.sh", "store.sh"} {
		g.Bring("m1", "sample/book/"+name, filepath.Join(dir, name))
	}
	g.Bring("m1", "image.tar", testimages.ArchiveWith(g.Cluster, "book:1", "pushed"))
	g.Bring("m1", "sample/backup.key", "cmd/clusterd/testdata/backup.key")
	g.Eventually("there are three control machines", 2*cluster.Soon, func() (string, bool) {
		control, _, err := controlplane.Members(g.Cluster, "m1")
		return fmt.Sprint(control, err), len(control) == 3
	})
	inSample(g.Cluster, `clusterctl image push --copies 3 ../image.tar
		printf 'RESTIC_REPOSITORY=/var/backups/book\nRESTIC_PASSWORD=correct-horse\n' | clusterctl secret set backup
		clusterctl ingress enable --address `+website.IngressAddress+`/24
		clusterctl apply --yes book $(clusterctl apply --dry-run book 2>&1 | grep -om1 -e "--unprotect=[a-z.]*")
		clusterctl ingress ca --domains= >ingress-ca.pem`)
	g.addSettings()
	g.serves("first")
	g.signAt(confirmedURL, "backup")
	inSample(g.Cluster, "clusterctl volume backup book_data >said; sed -n 's/.* backed up as //p' said >backup-id")
	g.signAt(confirmedURL, "snapshot")
	inSample(g.Cluster, "clusterctl volume snapshot book_data >said; cut -d' ' -f2 said >snapshot-name")
	g.signAt(confirmedURL, "latest")
	g.standbyHas("latest")
	inSample(g.Cluster, `echo '`+storage.BackupPublicKey+`' >backup.key.pub
		clusterctl backup --to-key backup.key.pub cluster.backup`)
}

// settingsTables prints the settings that addSettings has stored.
const settingsTables = `{ clusterctl ingress declarations; clusterctl grant list --fields set,copies,backup,units; }`

// addSettings stores a declaration, a set's policy, a schedule for the cluster's backups, and
// operations on a volume.
func (g guestbook) addSettings() {
	g.Helper()
	inSample(g.Cluster, `clusterctl ingress declare middleware lan@file allow=192.0.2.0/24
		clusterctl grant --set wiki --isolate --copies 2 --backup backup --units 50
		printf 'RESTIC_REPOSITORY=/var/backups/cluster\nRESTIC_PASSWORD=horse\n' | clusterctl secret set offsite
		clusterctl backup --schedule yearly --secret offsite --to-key '`+storage.BackupPublicKey+`'`)
	primary, standby := storage.InSync(g.Cluster, "book_data")
	inSample(g.Cluster, "clusterctl volume move book_data "+standby)
	storage.InSync(g.Cluster, "book_data")
	inSample(g.Cluster, "clusterctl volume move book_data "+primary)
	inSample(g.Cluster, settingsTables+" >tables")
	g.hasSettings()
	g.takesWritesAt(confirmedURL)
}

// hasSettings checks that the records of addSettings, and the options of routes, are read and obeyed.
func (g guestbook) hasSettings() {
	g.Helper()
	inSample(g.Cluster, settingsTables+" | diff tables -")
	g.ComesToPrint("yearly", "backup", "--status")
	g.takesWritesAt("https://safe.example.test/cgi-bin/sign")
	visitor := website.Visit(g.Cluster, website.IngressAddress, false)
	g.Eventually("the guard refuses a visitor", cluster.Soon, func() (string, bool) {
		_, err := visitor.Request("GET", "https://staff.example.test/cgi-bin/sign")
		return fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "403")
	})
}

// takesWritesAt waits until a route answers a POST, which adds no line.
func (g guestbook) takesWritesAt(url string) {
	g.Helper()
	visitor := website.Visit(g.Cluster, website.IngressAddress, false)
	g.Eventually(url+" answers a POST", cluster.Soon, func() (string, bool) {
		answer, err := visitor.Request("POST", url)
		return fmt.Sprint(answer, err), err == nil
	})
}

// serves waits until each machine and the floating address serve an edition of the project from
// the pushed image, under the authority that the cluster began with.
func (g guestbook) serves(edition string) {
	g.Helper()
	for _, address := range []string{"10.77.0.11", "10.77.0.12", "10.77.0.13", website.IngressAddress} {
		website.Visit(g.Cluster, address, false).Gets(guestbookURL, edition+" pushed")
	}
	inSample(g.Cluster, "clusterctl ingress ca --domains= | diff ingress-ca.pem -")
}

func (g guestbook) signAt(url, guest string) {
	g.Helper()
	if _, err := website.Visit(g.Cluster, website.IngressAddress, false).Request("POST", url+"?"+guest); err != nil {
		g.Fatalf("sign as %s: %v", guest, err)
	}
}

func (g guestbook) hasGuests(when, want string) {
	g.Helper()
	if got := g.Ctl("exec", "book-store", "cat", "/data/guests"); got != want {
		g.Fatalf("%s the volume has %d lines, want %d:\n%.200s\nwant:\n%.200s", when, strings.Count(got, "\n"), strings.Count(want, "\n"), got, want)
	}
}

// standbyHas waits until a line is replicated.
func (g guestbook) standbyHas(guest string) (primary, standby string) {
	g.Helper()
	primary, standby = storage.InSync(g.Cluster, "book_data")
	g.Eventually(guest+" arrives on "+standby, time.Minute, func() (string, bool) {
		out, code := g.On(standby, "sh", "-c", "grep -qx "+guest+" /var/lib/nsrun/pool/*/snapshots/*/book_data/guests")
		return out, code == 0
	})
	return primary, standby
}

// releases changes the project, and rolls it back to the release that the old programs stored.
func (g guestbook) releases() {
	g.Helper()
	g.KeepsUnits("applying the same files", g.BecomeActive("book-front.service", "book-store.service"), func() {
		inSample(g.Cluster, "clusterctl apply --yes book")
	})
	inSample(g.Cluster, "sed -i 's/EDITION: first/EDITION: second/' book/compose.yaml; clusterctl apply --yes book")
	g.serves("second")
	g.Ctl("rollback", "--set", "book", "--yes")
	g.serves("first")
}

// movesAndRestores moves the volume to its standby and back. The old snapshot and the old backup,
// which are on the first primary, are then restored.
func (g guestbook) movesAndRestores(guests string) {
	g.Helper()
	g.signAt(guestbookURL, "upgraded")
	primary, standby := g.standbyHas("upgraded")
	for _, to := range []string{standby, primary} {
		g.Ctl("volume", "move", "book_data", to)
		if at := g.BecomeActive("book-store.service")["book-store.service"].Hostname; at != to {
			g.Fatalf("the store runs on %s after a move to %s", at, to)
		}
		g.serves("first")
		g.hasGuests("after the move to "+to, guests+"upgraded\n")
	}
	g.restoresSnapshotAndBackup()
}

// restoresSnapshotAndBackup needs the volume on the machine that has made them.
func (g guestbook) restoresSnapshotAndBackup() {
	g.Helper()
	inSample(g.Cluster, `clusterctl volume restore book_data --stop --at "$(cat snapshot-name)"`)
	g.hasGuests("restored from the old snapshot,", "backup\nsnapshot\n")
	inSample(g.Cluster, `clusterctl stop book-store
		clusterctl volume restore book_data --from-backup --replace --backup-id "$(cat backup-id)"
		clusterctl start book-store`)
	g.hasGuests("restored from the old backup,", "backup\n")
}

// restoresRegistry replaces the registry with the old backup, which lacks a secret that is set here.
func (g guestbook) restoresRegistry() {
	g.Helper()
	guests := g.Ctl("exec", "book-store", "cat", "/data/guests")
	g.SetSecret("later", "word")
	g.Everywhere("systemctl", "stop", "clusterd")
	inSample(g.Cluster, "rm -r /var/lib/clusterd; clusterd restore --yes --key backup.key cluster.backup")
	g.Everywhere("systemctl", "start", "clusterd")
	for _, m := range g.Running() {
		g.Eventually(m+" answers from the restored cluster store", cluster.CopyFailover, func() (string, bool) {
			r := g.With("", m).Try("secret", "list")
			return r.String(), r.Code == 0 && strings.Contains(r.Stdout, "backup") && !strings.Contains(r.Stdout, "later")
		})
	}
	g.AwaitAlive()
	storage.InSync(g.Cluster, "book_data")
	g.BecomeActive("book-front.service", "book-store.service")
	g.serves("first")
	g.hasGuests("after the restore of the cluster store", guests)
}
