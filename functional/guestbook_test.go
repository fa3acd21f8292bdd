package functional

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"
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
type guestbook struct{ *cluster }

// deploy uses only the programs on the machines.
func (g guestbook) deploy() {
	g.Helper()
	g.must("m1", "mkdir", "-p", "/root/sample/book")
	dir := g.unpack(guestbookFiles)
	for _, name := range []string{"compose.yaml", "front.sh", "store.sh"} {
		g.bring("m1", "sample/book/"+name, filepath.Join(dir, name))
	}
	g.bring("m1", "image.tar", g.archiveWith("book:1", "pushed"))
	g.bring("m1", "sample/backup.key", "../cmd/clusterd/testdata/backup.key")
	g.eventually("there are three control machines", 2*soon, func() (string, bool) {
		control, _, err := g.members("m1")
		return fmt.Sprint(control, err), len(control) == 3
	})
	g.inSample(`clusterctl image push --copies 3 ../image.tar
		printf 'RESTIC_REPOSITORY=/var/backups/book\nRESTIC_PASSWORD=correct-horse\n' | clusterctl secret set backup
		clusterctl ingress enable --address ` + ingressAddress + `/24
		clusterctl apply --yes book $(clusterctl apply --dry-run book 2>&1 | grep -om1 -e "--unprotect=[a-z.]*")
		clusterctl ingress ca --domains= >ingress-ca.pem`)
	g.addSettings()
	g.serves("first")
	g.signAt(confirmedURL, "backup")
	g.inSample("clusterctl volume backup book_data >said; sed -n 's/.* backed up as //p' said >backup-id")
	g.signAt(confirmedURL, "snapshot")
	g.inSample("clusterctl volume snapshot book_data >said; cut -d' ' -f2 said >snapshot-name")
	g.signAt(confirmedURL, "latest")
	g.standbyHas("latest")
	g.inSample(`echo '` + backupPublicKey + `' >backup.key.pub
		clusterctl backup --to-key backup.key.pub cluster.backup`)
}

// settingsTables prints the settings that addSettings has stored.
const settingsTables = `{ clusterctl ingress declarations; clusterctl grant list --fields set,copies,backup,units; }`

// addSettings stores a declaration, a set's policy, a schedule for the cluster's backups, and
// operations on a volume.
func (g guestbook) addSettings() {
	g.Helper()
	g.inSample(`clusterctl ingress declare middleware lan@file allow=192.0.2.0/24
		clusterctl grant --set wiki --isolate --copies 2 --backup backup --units 50
		printf 'RESTIC_REPOSITORY=/var/backups/cluster\nRESTIC_PASSWORD=horse\n' | clusterctl secret set offsite
		clusterctl backup --schedule yearly --secret offsite --to-key '` + backupPublicKey + `'`)
	primary, standby := g.inSync("book_data")
	g.inSample("clusterctl volume move book_data " + standby)
	g.inSync("book_data")
	g.inSample("clusterctl volume move book_data " + primary)
	g.inSample(settingsTables + " >tables")
	g.hasSettings()
	g.takesWritesAt(confirmedURL)
}

// hasSettings checks that the records of addSettings, and the options of routes, are read and obeyed.
func (g guestbook) hasSettings() {
	g.Helper()
	g.inSample(settingsTables + " | diff tables -")
	g.comesToPrint("yearly", "backup", "--status")
	g.takesWritesAt("https://safe.example.test/cgi-bin/sign")
	visitor := g.visit(ingressAddress, false)
	g.eventually("the guard refuses a visitor", soon, func() (string, bool) {
		_, err := visitor.request("GET", "https://staff.example.test/cgi-bin/sign")
		return fmt.Sprint(err), strings.Contains(fmt.Sprint(err), "403")
	})
}

// takesWritesAt waits until a route answers a POST, which adds no line.
func (g guestbook) takesWritesAt(url string) {
	g.Helper()
	visitor := g.visit(ingressAddress, false)
	g.eventually(url+" answers a POST", soon, func() (string, bool) {
		answer, err := visitor.request("POST", url)
		return fmt.Sprint(answer, err), err == nil
	})
}

// backupPublicKey belongs to cmd/clusterd/testdata/backup.key.
const backupPublicKey = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJEIrxMSDV/mtYb3qrwRvSy1I+FKs4+ruKVrr38g1G1w"

// serves waits until each machine and the floating address serve an edition of the project from
// the pushed image, under the authority that the cluster began with.
func (g guestbook) serves(edition string) {
	g.Helper()
	for _, address := range []string{"10.77.0.11", "10.77.0.12", "10.77.0.13", ingressAddress} {
		g.visit(address, false).gets(guestbookURL, edition+" pushed")
	}
	g.inSample("clusterctl ingress ca --domains= | diff ingress-ca.pem -")
}

func (g guestbook) signAt(url, guest string) {
	g.Helper()
	if _, err := g.visit(ingressAddress, false).request("POST", url+"?"+guest); err != nil {
		g.Fatalf("sign as %s: %v", guest, err)
	}
}

func (g guestbook) hasGuests(when, want string) {
	g.Helper()
	if got := g.ctl("exec", "book-store", "cat", "/data/guests"); got != want {
		g.Fatalf("%s the volume has %d lines, want %d:\n%.200s\nwant:\n%.200s", when, strings.Count(got, "\n"), strings.Count(want, "\n"), got, want)
	}
}

// standbyHas waits until a line is replicated.
func (g guestbook) standbyHas(guest string) (primary, standby string) {
	g.Helper()
	primary, standby = g.inSync("book_data")
	g.eventually(guest+" arrives on "+standby, time.Minute, func() (string, bool) {
		out, code := g.on(standby, "sh", "-c", "grep -qx "+guest+" /var/lib/nsrun/pool/*/snapshots/*/book_data/guests")
		return out, code == 0
	})
	return primary, standby
}

// releases changes the project, and rolls it back to the release that the old programs stored.
func (g guestbook) releases() {
	g.Helper()
	g.keepsUnits("applying the same files", g.becomeActive("book-front.service", "book-store.service"), func() {
		g.inSample("clusterctl apply --yes book")
	})
	g.inSample("sed -i 's/EDITION: first/EDITION: second/' book/compose.yaml; clusterctl apply --yes book")
	g.serves("second")
	g.ctl("rollback", "--set", "book", "--yes")
	g.serves("first")
}

// movesAndRestores moves the volume to its standby and back. The old snapshot and the old backup,
// which are on the first primary, are then restored.
func (g guestbook) movesAndRestores(guests string) {
	g.Helper()
	g.signAt(guestbookURL, "upgraded")
	primary, standby := g.standbyHas("upgraded")
	for _, to := range []string{standby, primary} {
		g.ctl("volume", "move", "book_data", to)
		if at := g.becomeActive("book-store.service")["book-store.service"].Hostname; at != to {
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
	g.inSample(`clusterctl volume restore book_data --stop --at "$(cat snapshot-name)"`)
	g.hasGuests("restored from the old snapshot,", "backup\nsnapshot\n")
	g.inSample(`clusterctl stop book-store
		clusterctl volume restore book_data --from-backup --replace --backup-id "$(cat backup-id)"
		clusterctl start book-store`)
	g.hasGuests("restored from the old backup,", "backup\n")
}

// restoresRegistry replaces the registry with the old backup, which lacks a secret that is set here.
func (g guestbook) restoresRegistry() {
	g.Helper()
	guests := g.ctl("exec", "book-store", "cat", "/data/guests")
	g.setSecret("later", "word")
	g.everywhere("systemctl", "stop", "clusterd")
	g.inSample("rm -r /var/lib/clusterd; clusterd restore --yes --key backup.key cluster.backup")
	g.everywhere("systemctl", "start", "clusterd")
	for _, m := range g.running() {
		g.eventually(m+" answers from the restored cluster store", copyFailover, func() (string, bool) {
			r := g.with("", m).try("secret", "list")
			return r.String(), r.code == 0 && strings.Contains(r.stdout, "backup") && !strings.Contains(r.stdout, "later")
		})
	}
	g.awaitAlive()
	g.inSync("book_data")
	g.becomeActive("book-front.service", "book-store.service")
	g.serves("first")
	g.hasGuests("after the restore of the cluster store", guests)
}
