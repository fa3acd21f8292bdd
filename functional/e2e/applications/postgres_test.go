package applications

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1"

	"github.com/clusterd/clusterd/functional/e2e/popularimages"
	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/measurement"
	"github.com/clusterd/clusterd/functional/harness/netprobe"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// nginxSteps leave only nginx and its libraries in an image.
const nginxSteps = `packages nginx-light
mkdir -p /only/etc/nginx /only/var/lib/nginx /only/var/log/nginx /only/tmp
cp -L --parents /etc/passwd /etc/group /usr/sbin/nginx $(ldd /usr/sbin/nginx | grep -o '/[^ ]*') /only`

// environment is one set that runs testdata/pgshop.
type environment struct {
	prefix string // of its units and secrets
	book   string // the only row in its database
}

var (
	production = environment{"", "Emma"}
	staging    = environment{"shop-staging-", "Draft"}
)

// TestPostgres releases an application with a real database under load, and runs it twice.
// nginx and PostgreSQL are on different machines of an overlay network, and no request is repeated.
func TestPostgres(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "postgres", Machines: 3}))
	testimages.Push(c, popularimages.Recipe{
		Name: "nginx", Steps: nginxSteps, Only: "/only",
		Config: v1.Config{StopSignal: "SIGQUIT", Cmd: []string{"nginx", "-e", "stderr", "-g", "daemon off;"}},
	})
	testimages.Push(c, popularimages.PGShop())
	netprobe.ForbidClearText(c, "FROM books")
	dir := filepath.Join(t.TempDir(), "shop")
	if err := os.CopyFS(dir, os.DirFS("functional/testdata/pgshop")); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name string
		do   func(s *shop)
	}{
		{"production starts", (*shop).productionStarts},
		{"a good migration", (*shop).migratesWell},
		{"a failing migration", (*shop).migratesBadly},
		{"a drain and a power cut", (*shop).losesWebServer},
		{"staging starts", (*shop).stagingStarts},
		{"staging's database stops", func(s *shop) { s.losesDatabase(staging, production) }},
		{"production's database stops", func(s *shop) { s.losesDatabase(production, staging) }},
	} {
		if !t.Run(step.name, func(t *testing.T) { step.do(&shop{cluster.New(t, c.Lab), dir}) }) {
			return // each step begins where the one before ended
		}
	}
}

func (s *shop) productionStarts() {
	s.deploy(production)
	s.shows(production, "version 1: Emma")
}

// migratesWell releases a version that fails on each request until the migration has ended.
func (s *shop) migratesWell() {
	s.edit("schema.sql", "-- next migration", "SELECT pg_sleep(3);\nALTER TABLE books ADD IF NOT EXISTS price int DEFAULT 7;\n-- next migration")
	s.edit("app.php", "VERSION = 1", "VERSION = 2")
	s.edit("app.php", "COLUMNS = 'title'", "COLUMNS = 'title, price'")
	earliestEnd := time.Now().Add(3 * time.Second) // of the migration
	before := len(measurement.Transitions(s.Cluster))
	s.KeepsUnits("a good migration", s.Active("db", "proxy"), func() {
		s.underLoad("version 1: Emma|version 2: Emma 7", func() { s.Ctl("apply", "--yes", s.dir) })
	})
	s.shows(production, "version 2: Emma 7")
	// A web server that begins too early may be slow enough to fail no request.
	if turns := measurement.Transitions(s.Cluster)[before:]; len(turns) == 0 || turns[0].At.Before(earliestEnd) {
		s.Errorf("want the web servers to change after %v; their stops and starts: %+v", earliestEnd, turns)
	}
}

// migratesBadly tries a version whose column cannot be added, and then takes the edits back.
func (s *shop) migratesBadly() {
	edits := [][3]string{
		{"schema.sql", "-- next migration", "SELECT pg_sleep(3);\nALTER TABLE books ADD isbn text NOT NULL;"},
		{"app.php", "VERSION = 2", "VERSION = 3"},
		{"app.php", "'title, price'", "'title, price, isbn'"},
	}
	for _, e := range edits {
		s.edit(e[0], e[1], e[2])
	}
	s.KeepsUnits("a failing migration", s.Active("web@*", "db", "proxy"), func() {
		s.underLoad("version 2: Emma 7", func() {
			s.Refused(9, []string{"migrate.service", `column "isbn" of relation "books" contains null values`}, "apply", "--yes", s.dir)
		})
	})
	for _, e := range edits {
		s.edit(e[0], e[2], e[1])
	}
	s.Ctl("apply", "--dry-run", s.dir) // exit code 8 if the failed release left anything
}

// losesWebServer drains the machine that has neither nginx nor the database, and cuts its power
// once a web server is back on it. nginx is never reloaded.
func (s *shop) losesWebServer() {
	staying := s.Active("db", "proxy")
	third := slices.DeleteFunc(s.Running(), func(m string) bool {
		return m == staying["db.service"].Hostname || m == staying["proxy.service"].Hostname
	})[0]
	s.KeepsUnits("a drain and a power cut", staying, func() {
		s.Ctl("move", "web@1", third)
		s.servedAt(s.proxyOf(production), func() { s.Ctl("machine", "drain", third) })
		s.Ctl("machine", "restore", third)
		s.servedAt(s.proxyOf(production), func() { s.Ctl("move", "web@1", third) })
		s.CutPower(third)
		s.Eventually("three web servers are on the other machines", 2*cluster.Soon, func() (string, bool) {
			seen := cluster.Summary(s.Units("web@*"))
			return seen, strings.Count(seen, "active/running") == 3 && !strings.Contains(seen, third)
		})
		s.shows(production, "version 2: Emma 7")
	})
	if err := s.Lab.Start(s.Context(), third); err != nil {
		s.Fatal(err)
	}
	s.AwaitAlive()
}

// stagingStarts runs the same directory again, and production does not notice.
func (s *shop) stagingStarts() {
	s.KeepsUnits("staging", s.Active("web@*", "db", "proxy"), func() {
		s.underLoad("version 2: Emma 7", func() { s.deploy(staging, "--as", "shop-staging") })
	})
	s.shows(staging, "version 2: Draft 7")
	for _, volume := range []string{"systemd-data", "systemd-shop-staging-data"} {
		if listed := s.Ctl("volume", "ls"); !strings.Contains(listed, volume+" ") {
			s.Errorf("there is no volume %s:\n%s", volume, listed)
		}
	}
}

// losesDatabase stops one database. Its web servers connect again at each request, and must be
// refused. The error matters: the other database would reject them, too, for their password.
func (s *shop) losesDatabase(down, up environment) {
	s.servedWith(s.proxyOf(up), regexp.MustCompile("^version 2: "+up.book+" 7$"), func() {
		s.Ctl("stop", down.prefix+"db")
		s.shows(down, "Connection refused")
		s.Ctl("start", down.prefix+"db")
	})
	s.shows(down, fmt.Sprintf("version 2: %s 7", down.book))
	db := s.Active(up.prefix + "db")[up.prefix+"db.service"]
	if log := s.Journal(db.Hostname, up.prefix+"db.service"); !strings.Contains(log, "ready to accept connections") || strings.Contains(log, "authentication failed") {
		s.Errorf("want a database that has refused no password; its log:\n%s", log)
	}
}

// deploy applies the directory for the first time, with a password and a row of the set's own.
func (s *shop) deploy(e environment, flags ...string) {
	s.Helper()
	s.Ctl("secret", "set", e.prefix+"db-password", s.File("password", "swordfish-"+e.book))
	s.Ctl(append([]string{"apply", "--yes", s.dir}, flags...)...)
	s.Ctl("exec", e.prefix+"db", "--", "psql", "-h", "/tmp", "-U", "postgres", "-c", "INSERT INTO books (title) VALUES ('"+e.book+"')")
}

// proxyOf is the machine at which customers reach an environment.
func (s *shop) proxyOf(e environment) string {
	s.Helper()
	return s.Active(e.prefix + "proxy")[e.prefix+"proxy.service"].Hostname
}

// underLoad fails unless production answers each request with one of the pages while do runs.
// Each migration takes three seconds, so even a busy host has the time for 100 requests.
func (s *shop) underLoad(pages string, do func()) {
	s.Helper()
	if during := s.servedWith(s.proxyOf(production), regexp.MustCompile("^("+pages+")$"), do); during < 100 {
		s.Errorf("only %d requests were sent during the release", during)
	}
}

// shows waits until nine answers in a row, three rounds of the web servers, have a text. An answer
// with any row but the environment's own ends the test at once.
func (s *shop) shows(e environment, text string) {
	s.Helper()
	customer, proxy := s.customer(), s.proxyOf(e)
	s.Eventually(fmt.Sprintf("%sproxy answers %q", e.prefix, text), cluster.Soon, func() (string, bool) {
		for range 9 {
			page, err := s.get(customer, proxy)
			if err != nil {
				page = err.Error()
			} else if !regexp.MustCompile(`^version \d: ` + e.book + `( 7)?$`).MatchString(page) {
				s.Fatalf("%sproxy answers %q; its only book is %s", e.prefix, page, e.book)
			}
			if !strings.Contains(page, text) {
				return page, false
			}
		}
		return "", true
	})
}
