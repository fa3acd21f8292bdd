package releases

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

// startTable is a lab in which all rows are changed side by side.
type startTable struct {
	*cluster.Cluster
	rows    []*startRow
	root    string // has a directory for each row
	machine string // where the units are to run; empty: nowhere
}

// startColumn is a change. all is done once, and then each for every row.
type startColumn struct {
	name  string
	all   func(*startTable)
	each  func(*startTable, *startRow)
	fresh bool // the services have not run on their machine since its boot
}

var startColumns = []startColumn{
	{name: "added", fresh: true, all: (*startTable).prepare, each: (*startTable).add},
	{name: "own file", each: func(s *startTable, r *startRow) {
		r.is.text++
		s.deploy(r, 0)
	}},
	{name: "starter's file", each: func(s *startTable, r *startRow) {
		r.is.starter++
		s.deploy(r, 0)
	}},
	{name: "new program", all: func(s *startTable) { s.pushImage(2) }, each: func(s *startTable, r *startRow) {
		r.is.program++
		s.deploy(r, 0)
	}},
	{name: "rollback", each: (*startTable).rollBack},
	{name: "new secret", all: func(s *startTable) { s.pushImage(1) }, each: (*startTable).renewSecret},
	{name: "restart", each: func(s *startTable, r *startRow) { s.run(r, 0, "restart", r.starterName()) }},
	{name: "failed release", each: (*startTable).breakStarter},
	{name: "crash", all: (*startTable).killStarters},
	{name: "reboot", fresh: true, all: (*startTable).reboot},
	{name: "move", fresh: true, all: func(s *startTable) {
		s.Ctl("machine", "uncordon", "m1")
		s.Ctl("machine", "drain", "m2")
		s.machine = "m1"
	}},
	{name: "removal", all: func(s *startTable) { s.machine = "" }, each: (*startTable).remove},
}

// TestEveryStartAgainstEveryChange crosses the ways to start a service with the changes that it can meet. After
// each change, the programs themselves must report the present version and secret, and no other.
func TestEveryStartAgainstEveryChange(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "starts", Machines: 2})
	s := &startTable{Cluster: c, rows: startRows(), root: t.TempDir(), machine: "m2"}
	for _, column := range startColumns {
		t.Run(column.name, func(t *testing.T) {
			s.Cluster = cluster.New(t, c.Lab)
			if column.all != nil {
				column.all(s)
			}
			var changes sync.WaitGroup
			for _, r := range s.rows {
				if column.each != nil {
					changes.Go(func() { column.each(s, r) })
				}
			}
			changes.Wait()
			s.awaitReports(column.fresh)
		})
	}
	c.Eventually("no unit of the table is left", cluster.Soon, func() (string, bool) {
		args := []string{"systemctl", "list-units", "--no-legend"}
		for _, r := range s.rows {
			args = append(args, r.service(), r.starterName())
		}
		left := c.Must("m1", args...) + c.Must("m2", args...)
		return left, left == ""
	})
}

// prepare sends all units to m2, and makes each machine take three seconds to install a program.
func (s *startTable) prepare() {
	s.Ctl("machine", "cordon", "m1")
	s.pushImage(1)
	const slowly = `d=/etc/systemd/system/clusterd-image-.service.d; mkdir $d
		printf '[Service]\nExecStartPre=sleep 3\n' >$d/slow.conf; systemctl daemon-reload`
	s.Must("m1", "sh", "-ec", slowly)
	s.Must("m2", "sh", "-ec", slowly)
}

func (s *startTable) pushImage(version int) {
	s.Ctl("image", "push", testimages.ArchiveWith(s.Cluster, "starts:latest", strconv.Itoa(version)))
}

// run is clusterctl for one of several rows at once, so a wrong exit code does not end the test.
func (s *startTable) run(r *startRow, code int, args ...string) cluster.Result {
	got := s.TryIn(filepath.Join(s.root, r.name), args...)
	if got.Code != code {
		s.Errorf("%s: clusterctl %s: want exit code %d, got %v", r.name, strings.Join(args, " "), code, got)
	}
	return got
}

func (s *startTable) add(r *startRow) {
	r.is = startVersion{text: 1, starter: 1, program: 1}
	if _, err := r.write(s.root); err != nil {
		s.Error(err)
	}
	s.renewSecret(r)
	if r.byHand != "" { // as with fleet: systemd starts only the units that it has by then
		s.run(r, 0, "submit", r.starterName(), r.service())
		s.run(r, 0, r.byHand, r.starterName(), r.service())
	}
	s.deploy(r, 0)
	if r.launched {
		s.run(r, 0, "start", r.service())
	}
}

// deploy gives the cluster the row's present files.
func (s *startTable) deploy(r *startRow, code int) cluster.Result {
	dir, err := r.write(s.root)
	if err != nil {
		s.Error(err)
	}
	if r.byHand == "" {
		return s.run(r, code, "apply", "--yes", "--timeout=3m", "--set", r.name, dir)
	}
	s.run(r, 0, "submit", "--replace", "./"+r.service())
	return s.run(r, code, "start", "--replace", "--timeout=3m", "./"+r.starterName())
}

func (s *startTable) rollBack(r *startRow) {
	r.is.program--
	if r.byHand == "" {
		s.run(r, 0, "rollback", "--yes", "--timeout=3m", "--set", r.name)
	} else {
		s.run(r, 0, "rollback", "--yes", "--timeout=3m", r.service())
	}
}

func (s *startTable) renewSecret(r *startRow) {
	r.is.secret++
	file := filepath.Join(s.root, r.secret())
	if err := os.WriteFile(file, []byte(strconv.Itoa(r.is.secret)), 0o600); err != nil {
		s.Error(err)
	}
	got := s.run(r, 0, "secret", "set", r.secret(), file)
	if runs := r.is.secret > 1 && r.starter != ".timer"; runs && !strings.Contains(got.Stdout, r.service()) {
		s.Errorf("%s: secret set does not name the running service: %v", r.name, got)
	}
}

// breakStarter deploys a starter that exits, which the cluster rolls back.
func (s *startTable) breakStarter(r *startRow) {
	if !r.hasMain() {
		return
	}
	r.is.broken = true
	got := s.deploy(r, 9)
	r.is.broken = false
	lines := strings.Split(got.Stderr, "\n")
	blamesStarter := func(line string) bool {
		return strings.HasPrefix(line, "clusterctl: ") && strings.Contains(line, r.starterName()+": ")
	}
	if !slices.ContainsFunc(lines, blamesStarter) {
		s.Errorf("%s: the failure does not name %s: %v", r.name, r.starterName(), got)
	}
}

// killStarters leaves it to Restart= to bring them back.
func (s *startTable) killStarters() {
	for _, r := range s.rows {
		if r.hasMain() {
			s.Must(s.machine, "sh", "-ec", `p=$(systemctl show -P MainPID $0); [ $p != 0 ]; kill -9 $p`, r.starterName())
		}
	}
}

// reboot also makes sure that the machine reports no failure while its units come up.
func (s *startTable) reboot() {
	s.RebootOnly(s.machine)
	failures := map[string]string{}
	s.Eventually("all launched units are active", 3*time.Minute, func() (string, bool) {
		var units []struct {
			Name   string
			States []struct{ Assigned, Active, Reason, ReasonKind, MachineIs string }
		}
		s.Read(&units, "list-units", "--output=json")
		areUp := len(units) > 0
		for _, u := range units {
			for _, is := range u.States {
				areUp = areUp && is.MachineIs == "alive" && (is.Assigned != "launched" || is.Active == "active")
				if is.ReasonKind == "failure" {
					failures[u.Name] = is.Reason
				}
			}
		}
		return fmt.Sprint(units), areUp
	})
	if len(failures) > 0 {
		s.Errorf("the machine has reported failures while it booted: %q", failures)
	}
}

func (s *startTable) remove(r *startRow) {
	if r.byHand == "" {
		s.run(r, 0, "destroy", "--yes", "--set", r.name)
	} else {
		s.run(r, 0, "destroy", "--yes", r.starterName(), r.service())
	}
}

// awaitReports waits until the programs of all rows report what they should, and names the rows that don't.
func (s *startTable) awaitReports(fresh bool) {
	for deadline := time.Now().Add(2 * cluster.Soon); ; {
		s.causeEvents(fresh)
		var wrong []string
		reports := s.listen()
		for _, r := range s.rows {
			var want []string
			for _, line := range r.reports() {
				if s.machine != "" {
					want = append(want, line+" on "+s.machine)
				}
			}
			if got := reports[r.name]; !slices.Equal(got, want) {
				wrong = append(wrong, fmt.Sprintf("%s:\n  got %q\n want %q", r.name, got, want))
			}
		}
		if len(wrong) == 0 {
			return
		}
		if time.Now().After(deadline) {
			s.Fatalf("%s\n%s", strings.Join(wrong, "\n"), cluster.Summary(s.Units()))
		}
	}
}

func (s *startTable) causeEvents(fresh bool) {
	for _, r := range s.rows {
		isDue := fresh || !r.eventOnce
		if r.event != "" && s.machine != "" && isDue {
			s.On(s.machine, "bash", "-c", r.event) // the reports show whether that has worked
		}
	}
}

// listen returns the different lines that the programs of each row print in the next three seconds, sorted.
func (s *startTable) listen() map[string][]string {
	since := fmt.Sprintf("--since=@%d", time.Now().Unix()+1)
	cluster.Pause(s.Cluster, 4*time.Second)
	reports := map[string][]string{}
	for _, machine := range []string{"m1", "m2"} {
		for line := range strings.SplitSeq(s.Must(machine, "journalctl", "-o", "cat", since), "\n") {
			line, isReport := strings.CutPrefix(line, "report ")
			row, _, _ := strings.Cut(line, ":")
			if line += " on " + machine; isReport && !slices.Contains(reports[row], line) {
				reports[row] = append(reports[row], line)
				slices.Sort(reports[row])
			}
		}
	}
	return reports
}

const firstFailureFiles = `
-- track/compose.yaml --
x-base: &base {image: busybox, stop_signal: SIGKILL}
services:
  db:
    <<: *base
    command: sh -c 'sleep 2; exit 1'
    restart: always
    healthcheck: {test: "false", interval: 1s, start_period: 1m}
  migrate:
    <<: *base
    command: sh -c 'echo migrating; exit 1'
    depends_on: {db: {condition: service_healthy}}
  web:
    <<: *base
    command: httpd -f
    restart: always
    depends_on: {migrate: {condition: service_completed_successfully}}
-- base.service --
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=test -e /run/repaired
-- middle.service --
[Unit]
Requires=base.service
After=base.service
[Service]
ExecStart=sleep infinity
-- top.service --
[Unit]
Requires=middle.service
After=middle.service
[Service]
ExecStart=sleep infinity
`

// TestFailureNamesTheUnitThatFailedFirst also shows that the units after that one wait for it.
func TestFailureNamesTheUnitThatFailedFirst(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "firstfailure", Machines: 1})
	const hasNotMigrated = "! clusterctl journal track-migrate | grep migrating"
	console.Run(c, firstFailureFiles, []console.Step{
		{"a database in a crash loop", "clusterctl apply -y track", console.AtOnce, 1, "apply track-db.service: release 1 failed"},
		{"", hasNotMigrated, console.AtOnce, 0, ""},
		{"is awaited outside a release, too", "clusterctl start --timeout 20s track-migrate", console.AtOnce, 124, "track-db"},
		{"", hasNotMigrated, console.AtOnce, 0, ""},

		{"a requirement of a requirement", "clusterctl submit base.service middle.service", console.AtOnce, 0, ""},
		{"", "clusterctl start top.service", console.AtOnce, 1, "it requires base.service, which has failed: exit-code 1"},
		{"", "clusterctl start middle.service", console.AtOnce, 1, "it requires base.service"},
		{"its repair starts them", "clusterctl lab shell m1 -- touch /run/repaired && clusterctl start base", console.AtOnce, 0, ""},
		{"", "clusterctl is-active middle && clusterctl is-active top", cluster.Soon, 0, ""},
	})
}

const exitingDatabaseFiles = `
-- site/compose.yaml --
x-base: &base {image: busybox, stop_signal: SIGKILL, restart: always, command: httpd -f}
services:
  db: {<<: *base}
  web: {<<: *base, environment: [V=1]}
-- functions --
break_db() { sed -i "s/V=1/V=2/; s/db: {<<.*/db: {<<: *base, command: sh -c 'sleep 3; exit 1'}/" site/compose.yaml; }
`

// TestExitingDatabaseIsRolledBackInTime has a database that may be waiting for another service, and then one
// that can't be. Each of its tries takes eight seconds.
func TestExitingDatabaseIsRolledBackInTime(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "exiting", Machines: 1})
	const apply = "clusterctl apply -y --timeout 5m site"
	const order = "sed -i 's/environment/depends_on: [db], environment/' site/compose.yaml"
	console.Run(c, exitingDatabaseFiles, []console.Step{
		{"", apply, console.AtOnce, 0, ""},
		{"its retries end after 90 s", "break_db; " + apply, console.AtOnce, 9, `site-db.* after (\d|1[01]) restarts`},
		{"it gets one if the other comes after it", order + "; " + apply, console.AtOnce, 9, "site-db.* after 1 restart"},
	})
}
