package replication

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
	"github.com/clusterd/clusterd/functional/harness/acks"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/harness/testimages"
)

// threeDatabases is DatabasesImage with MariaDB.
var threeDatabases = popularimages.Recipe{Name: "three-databases", Only: "/only", Steps: strings.NewReplacer(
	"packages sqlite3", "packages mariadb-server-core mariadb-client-core sqlite3",
	`programs="/bin/sh `, `programs="/bin/sh /usr/sbin/mariadbd /usr/bin/mariadb `,
	"/usr/share/postgresql ", "/usr/share/postgresql /usr/share/m*/english ",
).Replace(testimages.DatabasesImage.Steps)}

// databaseSet is a set whose databases must run together, and so share a dataset.
type databaseSet struct {
	*cluster.Cluster
	name    string
	volumes []string
	files   map[string]string // with COPIES and VERSION to fill in
	dir     string
	version int
	ledgers map[string]*acks.Ledger // by unit
	events  map[string]bool         // that were counted
}

// databaseUnit logs to /srv, which loses no writes in a lab's power cut.
func databaseUnit(name, keys string) string {
	return `[Service]
Restart=always
[X-Cluster]
UpdateSettle=1
Data=fresh /srv/acks
[Container]
Image=three-databases
Environment=V=VERSION
Volume=/srv/acks:/acks
Volume=./db.sh:/db.sh:ro
Exec=sh /db.sh ` + name + " serve\n" + keys
}

// databaseSets are PostgreSQL with two .volume files, and a pod in which only MariaDB asks for
// copies, and SQLite must get them too.
func databaseSets(c *cluster.Cluster) []*databaseSet {
	const copies = "[X-Cluster]\nCopies=COPIES\nMaxLoss=1min\n"
	sets := []*databaseSet{{
		name: "pg", volumes: []string{"pg-data", "pg-wal"}, ledgers: map[string]*acks.Ledger{"postgres": {}},
		files: map[string]string{
			"data.volume":        "[Volume]\nVolumeName=pg-data\n" + copies,
			"wal.volume":         "[Volume]\nVolumeName=pg-wal\n" + copies,
			"postgres.container": databaseUnit("postgres", "Volume=data.volume:/data\nVolume=wal.volume:/wal\nStopSignal=INT\n"),
		},
	}, {
		name: "pair", volumes: []string{"maria-data", "maria-log", "lite"}, ledgers: map[string]*acks.Ledger{"mariadb": {}, "sqlite": {}},
		files: map[string]string{
			"pair.pod":          "[Pod]\n[X-Cluster]\nUpdateSettle=1\n",
			"mariadb.container": databaseUnit("mariadb", "Pod=pair.pod\nVolume=maria-data:/data\nVolume=maria-log:/wal\n"+copies),
			"sqlite.container":  databaseUnit("sqlite", "Pod=pair.pod\nVolume=lite:/data\nStopSignal=KILL\n"),
		},
	}}
	script, err := os.ReadFile("functional/testdata/databases/db.sh")
	c.Check(err)
	for _, s := range sets {
		s.Cluster, s.dir, s.events, s.files["db.sh"] = c, c.TempDir(), map[string]bool{}, string(script)
	}
	return sets
}

// applying writes the set's files, and returns the command that applies them.
func (s *databaseSet) applying(copies int) []string {
	fill := strings.NewReplacer("=COPIES", fmt.Sprint("=", copies), "=VERSION", fmt.Sprint("=", s.version))
	for name, text := range s.files {
		s.Check(os.WriteFile(filepath.Join(s.dir, name), []byte(fill.Replace(text)), 0o644))
	}
	return []string{"apply", "--yes", "--set", s.name, s.dir}
}

func tick(c *cluster.Cluster) acks.Tick {
	text, err := os.ReadFile("/proc/uptime")
	c.Check(err)
	var now acks.Tick
	_, err = fmt.Sscan(strings.ReplaceAll(string(text), ".", ""), &now)
	c.Check(err)
	return now
}

// readAcks also reads those of machines that are off.
func (s *databaseSet) readAcks() {
	for name, ledger := range s.ledgers {
		for _, m := range trialMachines {
			log, err := os.ReadFile(filepath.Join(s.Lab.Dir(m), "../srv/acks", name))
			if !errors.Is(err, fs.ErrNotExist) {
				s.Check(errors.Join(err, ledger.Read(string(log))))
			}
		}
	}
}

// awaitWrites waits until each database has acknowledged a new row.
func (s *databaseSet) awaitWrites() {
	since := tick(s.Cluster)
	for name, ledger := range s.ledgers {
		s.Eventually(name+" takes writes", cluster.RecoveryLimit, func() (string, bool) {
			s.readAcks()
			return "", ledger.Newest() > since
		})
	}
}

// members returns the primary, and the standbys if all are in sync.
func (s *databaseSet) members() (primary string, standbys []string) {
	var all []storage.ListedVolume
	s.Read(&all, "volume", "list", "-o", "json")
	for _, v := range all {
		if v.Name != s.volumes[0] || v.Replication.Waits != "" {
			continue
		}
		for _, standby := range v.Replication.Standbys {
			if !standby.InSync {
				return v.Hostname, nil
			}
			standbys = append(standbys, standby.Hostname)
		}
		return v.Hostname, standbys
	}
	return "", nil
}

func (s *databaseSet) awaitInSync() (primary string, standbys []string) {
	s.Eventually("the standbys of "+s.name+" are in sync", cluster.RecoveryLimit, func() (string, bool) {
		primary, standbys = s.members()
		return "", len(standbys) > 0
	})
	return primary, standbys
}

// rows returns what a database has, which must pass its own checks.
func (s *databaseSet) rows(name string) map[acks.Tick]bool {
	var r cluster.Result
	s.Eventually(name+" answers", cluster.RecoveryLimit, func() (string, bool) {
		r = s.Try("exec", name, "sh", "/db.sh", name, "check")
		return r.String(), r.Code == 0 || strings.HasPrefix(r.Stdout, "broken")
	})
	list, whole := strings.CutPrefix(r.Stdout, "whole\n")
	if !whole {
		s.Fatalf("%s fails its check: %v", name, r)
	}
	present := map[acks.Tick]bool{}
	for key := range strings.FieldsSeq(list) {
		n, err := strconv.ParseInt(key, 10, 64)
		s.Check(err)
		present[acks.Tick(n)] = true
	}
	return present
}

// newlyNamedLoss adds up the events that it has not seen before.
func (s *databaseSet) newlyNamedLoss() (sum time.Duration) {
	for line := range strings.Lines(s.Ctl("events", "--lines=-1", "--since=-10m", "-o", "json")) {
		if m := storage.NamedLoss.FindStringSubmatch(line); m != nil && strings.Contains(line, s.volumes[0]) &&
			!s.events[line] {
			seconds, _ := strconv.Atoi(m[1])
			s.events[line], sum = true, sum+time.Duration(seconds)*time.Second
		}
	}
	return sum
}

// verify fails if a database is broken, or lacks more than new events name.
func (s *databaseSet) verify() (lost, named time.Duration) {
	var rows int
	for name, ledger := range s.ledgers {
		loss, err := ledger.Compare(s.rows(name))
		if err != nil {
			s.Fatalf("%s: %v", name, err)
		}
		lost, rows = max(lost, loss.Span), rows+loss.Rows
	}
	if named = s.newlyNamedLoss(); lost > named || rows > 0 && named == 0 {
		s.Fatalf("the set %s lacks %d rows, of %v; the events name %v", s.name, rows, lost, named)
	}
	return lost, named
}
