package functional

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
	"github.com/clusterd/clusterd/functional/harness/acks"
)

// threeDatabases is databasesImage with MariaDB.
var threeDatabases = popularimages.Recipe{Name: "three-databases", Only: "/only", Steps: strings.NewReplacer(
	"packages sqlite3", "packages mariadb-server-core mariadb-client-core sqlite3",
	`programs="/bin/sh `, `programs="/bin/sh /usr/sbin/mariadbd /usr/bin/mariadb `,
	"/usr/share/postgresql ", "/usr/share/postgresql /usr/share/m*/english ",
).Replace(databasesImage.Steps)}

// databaseSet is a set whose databases must run together, and so share a dataset.
type databaseSet struct {
	*cluster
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
func (c *cluster) databaseSets() []*databaseSet {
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
	script, err := os.ReadFile("testdata/databases/db.sh")
	c.check(err)
	for _, s := range sets {
		s.cluster, s.dir, s.events, s.files["db.sh"] = c, c.TempDir(), map[string]bool{}, string(script)
	}
	return sets
}

// applying writes the set's files, and returns the command that applies them.
func (s *databaseSet) applying(copies int) []string {
	fill := strings.NewReplacer("=COPIES", fmt.Sprint("=", copies), "=VERSION", fmt.Sprint("=", s.version))
	for name, text := range s.files {
		s.check(os.WriteFile(filepath.Join(s.dir, name), []byte(fill.Replace(text)), 0o644))
	}
	return []string{"apply", "--yes", "--set", s.name, s.dir}
}

func (c *cluster) tick() acks.Tick {
	text, err := os.ReadFile("/proc/uptime")
	c.check(err)
	var now acks.Tick
	_, err = fmt.Sscan(strings.ReplaceAll(string(text), ".", ""), &now)
	c.check(err)
	return now
}

// readAcks also reads those of machines that are off.
func (s *databaseSet) readAcks() {
	for name, ledger := range s.ledgers {
		for _, m := range trialMachines {
			log, err := os.ReadFile(filepath.Join(s.lab.Dir(m), "../srv/acks", name))
			if !errors.Is(err, fs.ErrNotExist) {
				s.check(errors.Join(err, ledger.Read(string(log))))
			}
		}
	}
}

// awaitWrites waits until each database has acknowledged a new row.
func (s *databaseSet) awaitWrites() {
	since := s.tick()
	for name, ledger := range s.ledgers {
		s.eventually(name+" takes writes", recoveryLimit, func() (string, bool) {
			s.readAcks()
			return "", ledger.Newest() > since
		})
	}
}

// members returns the primary, and the standbys if all are in sync.
func (s *databaseSet) members() (primary string, standbys []string) {
	var all []listedVolume
	s.read(&all, "volume", "list", "-o", "json")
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
	s.eventually("the standbys of "+s.name+" are in sync", recoveryLimit, func() (string, bool) {
		primary, standbys = s.members()
		return "", len(standbys) > 0
	})
	return primary, standbys
}

// rows returns what a database has, which must pass its own checks.
func (s *databaseSet) rows(name string) map[acks.Tick]bool {
	var r result
	s.eventually(name+" answers", recoveryLimit, func() (string, bool) {
		r = s.try("exec", name, "sh", "/db.sh", name, "check")
		return r.String(), r.code == 0 || strings.HasPrefix(r.stdout, "broken")
	})
	list, whole := strings.CutPrefix(r.stdout, "whole\n")
	if !whole {
		s.Fatalf("%s fails its check: %v", name, r)
	}
	present := map[acks.Tick]bool{}
	for key := range strings.FieldsSeq(list) {
		n, err := strconv.ParseInt(key, 10, 64)
		s.check(err)
		present[acks.Tick(n)] = true
	}
	return present
}

var namedLoss = regexp.MustCompile(`up to (\d+) s of writes`)

// newlyNamedLoss adds up the events that it has not seen before.
func (s *databaseSet) newlyNamedLoss() (sum time.Duration) {
	for line := range strings.Lines(s.ctl("events", "--lines=-1", "--since=-10m", "-o", "json")) {
		if m := namedLoss.FindStringSubmatch(line); m != nil && strings.Contains(line, s.volumes[0]) && !s.events[line] {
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
