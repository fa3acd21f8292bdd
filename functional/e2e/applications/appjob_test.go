package applications

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// billingService is a scheduled job for the database of the application celery. It bills three customers,
// each in a transaction of its own, and waits after the first until the table released has a row.
const billingService = `  bill:
    image: %s
    entrypoint: [sh, -ec]
    command:
      - |
        sql() { psql -h db -U postgres -Atc "$$1"; }
        for customer in ann bob eve; do
          sql "INSERT INTO bills (customer, version) VALUES ('$$customer', '$$RELEASE')"
          until test "$$(sql 'SELECT count(*) FROM released')" = 1; do sleep 1; done
        done
    environment: {PGPASSWORD: "${PASSWORD:?}", RELEASE: old}
    tmpfs: [/var/lib/postgresql/data]
    x-cluster: {OnCalendar: "*:*:0/10"}
`

var postgresImage = regexp.MustCompile(`postgres:\S+`)

// deployDuringJob changes a scheduled job in the middle of a run. Each customer is billed once by that
// run, and the next run has the new version.
func (a *appTrial) deployDuringJob() {
	sql := func(query string) string {
		return strings.TrimSpace(a.Ctl("exec", a.unitOf("db"), "--", "psql", "-U", "postgres", "-Atc", query))
	}
	billsBeginWith := func(want string) {
		a.Eventually("the bills begin with "+want, cluster.RecoveryLimit, func() (string, bool) {
			bills := sql("SELECT string_agg(customer || ':' || version, ' ' ORDER BY id) FROM bills")
			return bills, strings.HasPrefix(bills, want)
		})
	}
	sql("CREATE TABLE bills (id serial, customer text, version text); CREATE TABLE released ()")
	without := a.readFile("compose.yaml")
	job := fmt.Sprintf(billingService, postgresImage.FindString(without))
	with := strings.Replace(without, "services:\n", "services:\n"+job, 1)
	a.writeFile("compose.yaml", with)
	a.succeeds("apply", "--yes", ".")
	billsBeginWith("ann:old")

	a.writeFile("compose.yaml", strings.Replace(with, "RELEASE: old", "RELEASE: new", 1))
	a.succeeds("apply", "--yes", ".")
	sql("INSERT INTO released DEFAULT VALUES")
	billsBeginWith("ann:old bob:old eve:old ann:new bob:new eve:new")

	a.writeFile("compose.yaml", without)
	a.succeeds("apply", "--yes", ".")
	if uneven := sql("SELECT count(*) % 3 FROM bills"); uneven != "0" {
		a.Errorf("the removal of the job has cut a run after %s customers", uneven)
	}
}
