package upgrades

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

// olderProject has keys whose conversion has changed between releases.
const olderProject = `name: older
x-server: &server
  image: busybox
  command: httpd -f -h /etc
  stop_signal: SIGKILL
  x-cluster: {UpdateSettle: 0}
services:
  db:
    <<: *server
    restart: always
    cpus: 0.2
    hostname: db.internal
    environment: [PASSWORD, NOT_SET]
    ports: ["127.0.0.1:5432:80"]
    volumes: ["store:/named", "./data:/beside", "../shared:/above", "/anonymous", "./settings.json:/etc/settings.json:rw"]
    healthcheck: {test: "true", interval: 1s}
    x-cluster: {UpdateSettle: 0, Prefer: hostname=m1}
  home:
    <<: *server
    command: sleep infinity
    network_mode: host
    tty: true
    depends_on: {db: {condition: service_healthy}}
    volumes: ["home:/named"]
    x-cluster: {UpdateSettle: 0, Prefer: hostname=m2}
  worker:
    <<: *server
    volumes: ["queue:/named"]
    deploy: {replicas: 2, placement: {max_replicas_per_node: 1}}
  web:
    <<: *server
    pull_policy: always
    deploy: {replicas: 2}
  single:
    <<: *server
    volumes: ["/anonymous"]
    deploy: {replicas: 1}
volumes: {store: {}, home: {}, queue: {}}
`

// TestUpgradeKeepsAComposeProject applies a project of the last release again, in the middle of an
// upgrade and after it. That restarts nothing.
func TestUpgradeKeepsAComposeProject(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "oldercompose", Machines: 2,
		Bin: packaging.BuiltRelease(t, packaging.LastRelease)})
	dir := c.DirWith(map[string]string{"compose.yaml": olderProject, ".env": "PASSWORD=horse\n", "settings.json": "{}\n"})
	c.Check(os.Mkdir(filepath.Join(dir, "data"), 0o755))
	c.With(packaging.LastRelease, "m1").In(dir, "apply", "--yes", ".")
	files := map[string][]string{
		"older-db":       {"/named/a", "/beside/a", "/above/a", "/anonymous/a"},
		"older-home":     {"/named/a"},
		"older-worker@1": {"/named/a"},
		"older-worker@2": {"/named/b"},
		"older-single":   {"/anonymous/a"},
	}
	for name, paths := range files {
		c.Ctl(append([]string{"exec", name, "touch"}, paths...)...)
	}
	units := func() []string { return strings.Fields(c.Ctl("list-units", "--no-legend", "--fields", "unit,active")) }
	before := units()
	keepsAll := func(args ...string) {
		t.Helper()
		c.In(dir, args...)
		if now := units(); !slices.Equal(now, before) {
			t.Fatalf("after %v the units are %v, and were %v", args, now, before)
		}
		for name, paths := range files {
			c.Ctl(append([]string{"exec", name, "ls"}, paths...)...)
		}
		for _, host := range []string{"db", "older-db-1", "worker", "web", "older-web-2"} {
			c.Eventually(host+" answers", cluster.Soon, func() (string, bool) {
				seen := c.Try("exec", "older-single", "wget", "-qO-", host+"/hosts")
				return seen.String(), seen.Code == 0
			})
		}
		if got := c.Ctl("exec", "older-db", "sh", "-c", "echo $PASSWORD; cat /etc/settings.json"); got != "horse\n{}\n" {
			t.Errorf("after %v the password and the settings are %q", args, got)
		}
	}

	c.KeepsUnits("the upgrade and the same files", c.Active("older-db", "older-home", "older-single"), func() {
		packaging.Upgrade(c, "m1")
		keepsAll("apply", "--yes", ".")
		packaging.Upgrade(c, "m2")
		keepsAll("compose", "up", "-d")
	})
	c.Check(os.WriteFile(filepath.Join(dir, ".env"), []byte("PASSWORD=staple\n"), 0o644))
	c.In(dir, "apply", "--yes", ".")
	keepsAll("rollback", "--yes", "--set", "older", "1")
}
