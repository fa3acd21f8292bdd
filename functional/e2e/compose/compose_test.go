package compose

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const blogFiles = `
-- blog/compose.yaml --
x-base: &base
  image: busybox
  stop_signal: SIGKILL
  restart: always
  environment: [PASSWORD]
  x-cluster: {UpdateSettle: 1s}
services:
  web:
    <<: *base
    command: httpd -f -h /etc
    networks: [default, proxy]
    deploy: {replicas: 2}
    depends_on: {db: {condition: service_healthy}}
  db:
    <<: *base
    command: httpd -f -h /data
    volumes: ["./data:/data"]
    healthcheck: {test: "wget -qO- localhost/posts", interval: 1s}
networks:
  proxy: {external: true}
-- blog/.env --
PASSWORD=one
-- blog/data/posts --
seeded
-- other/blog/compose.yaml --
services:
  stranger: {image: busybox, volumes: ["./data:/data"]}
-- sick/compose.yaml --
services:
  db: {image: busybox, command: "false", healthcheck: {test: "false", interval: 1s}}
  app: {image: busybox, command: httpd -f, depends_on: {db: {condition: service_healthy}}}
-- till/compose.yaml --
services:
  app: {image: busybox, command: httpd -f -p 8080, environment: [KEY], volumes: ["./data:/data"]}
-- till/.env --
KEY=value
-- functions --
sees() { clusterctl exec "$1" sh -c 'echo $PASSWORD $(wget -qO- '"${2:-db}"'/posts)'; }
where() { clusterctl list-units --no-legend --fields hostname "$1" 2>/dev/null; }
deployer() { clusterctl lab shell m1 -- sh -c "cd /root && clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt $*"; }
`

// TestComposeProject follows the data and the secret of one project through its life.
func TestComposeProject(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "compose", Machines: 3}))
	console.Run(c, blogFiles, []console.Step{
		{"a dry run creates nothing", "clusterctl apply --dry-run blog", console.AtOnce, 8, "filled once from ./data"},
		{"", "clusterctl volume list; clusterctl secret list; clusterctl list-unit-files", console.AtOnce, 0, `^[^_]*$`},
		{"verify misses nothing that apply creates", "clusterctl verify blog 2>&1 | grep -c warning", console.AtOnce, 1, "0"},
		{"the first apply fills the volume", "clusterctl apply -y blog && sees blog-web@1", console.AtOnce, 0, "one seeded\n$"},
		{"", "clusterctl exec blog-db sh -c 'echo written >>/data/posts; sync /data/posts'", console.AtOnce, 0, ""},
		{"a project of the same name does not replace it", "clusterctl apply -y other/blog", console.AtOnce, 5, "another directory"},

		{"an update takes the new secret, and leaves the data", "echo local >blog/data/posts; echo PASSWORD=two >blog/.env; clusterctl apply -y blog && sees blog-web@2", console.AtOnce, 0, "two seeded written\n$"},
		{"a bad update takes its secret back", `echo PASSWORD=three >blog/.env; echo 'services: {web: {command: "false"}}' >blog/compose.override.yaml; clusterctl apply -y blog`, console.AtOnce, 9, "restored"},
		{"", "rm blog/compose.override.yaml; sees blog-db", cluster.Soon, 0, "two seeded written\n$"},
		{"so does a rollback", "clusterctl rollback --set blog 1 && sees blog-web@1", console.AtOnce, 0, "one seeded written\n$"},
		{"the data belongs to its path", "sed -i 's/ db:/ store:/; s/{db:/{store:/; s/replicas: 2/replicas: 1/' blog/compose.yaml; clusterctl apply -y --set blog blog && sees blog-web@1 store", console.AtOnce, 0, "three seeded written\n$"},
		{"a copy has its own data", "clusterctl apply -y --as stage blog && sees stage-web store", console.AtOnce, 0, "three local\n$"},
		{"the shared network outlives a project", "clusterctl destroy -y --set stage && clusterctl is-active proxy-network", console.AtOnce, 0, "active"},
		{"so does its data", "clusterctl destroy -y --set blog && clusterctl apply -y blog && sees blog-web store", console.AtOnce, 0, "three seeded written\n$"},
		{"convert writes the same units", "clusterctl convert blog -o units && clusterctl apply --dry-run --set blog units", console.AtOnce, 0, "3 as before"},

		{"a service does not start without the healthy one that it waits for", "clusterctl apply -y sick", console.AtOnce, 1, "sick-db"},
		{"", "clusterctl is-enabled sick-app", console.AtOnce, 1, "disabled"},

		{"a deployer's project has secrets and volumes", "tar -c till | clusterctl lab shell m1 -- sh -c 'cd /root && tar -x && clusterd operator ci --role deployer --set till'", console.AtOnce, 0, ""},
		{"", "deployer verify till && deployer apply -y till && deployer exec till-app env", console.AtOnce, 0, "KEY=value"},

		{"while its machine is dead, the volume is not filled again", "where blog-store >holder; clusterctl lab kill $(cat holder)", console.AtOnce, 0, ""},
		{"", "clusterctl status blog-store", cluster.Failover, 3, "which is dead"},
		{"", "clusterctl apply --dry-run blog", console.AtOnce, 0, "since the cluster has its volume"},
		{"", "clusterctl lab start $(cat holder)", console.AtOnce, 0, ""},
		{"", "sees blog-web store", cluster.Failover, 0, "three seeded written\n$"},
	})
}
