package access

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/testimages"
	"github.com/clusterd/clusterd/functional/lab"
)

const deskFiles = `
-- desk/compose.yaml --
services:
  db:
    image: busybox
    command: httpd -f -p 8080
    stop_signal: SIGKILL
    environment: [KEY, V=1]
    volumes: ["rows:/data", "/etc/localtime:/etc/localtime:ro", "./db.conf:/db.conf:ro"]
    x-cluster: {UpdateSettle: 1s}
volumes: {rows: {}}
-- desk/db.conf --
port=8080
-- desk/prod.yaml --
volumes: {rows: {x-cluster: {Copies: 2, MaxLoss: 1min, Backup: yearly}}}
-- desk/site.yaml --
services:
  db:
    x-cluster: {Publish: true}
    labels:
      traefik.http.routers.db.rule: Host("desk.test")
      traefik.http.services.db.loadbalancer.server.port: "8080"
-- desk/private.yaml --
services:
  db:
    labels:
      traefik.http.routers.db.middlewares: office@file,team
      traefik.http.middlewares.team.basicauth.users: "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="
-- desk/.env --
KEY=value
-- far/far.service --
[Service]
ExecStart=/bin/sleep infinity
[X-Cluster]
Global=yes
UpdateSettle=1s
-- repository --
RESTIC_REPOSITORY=/var/tmp/repo
RESTIC_PASSWORD=horse
-- functions --
inside() { clusterctl lab shell m1 -- sh -c "cd /root && $*"; }
ci() { inside clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt "$@"; }
both="desk/compose.yaml desk/prod.yaml"
`

// TestDeployerKeepsProtectedData has CI and an admin apply one ordinary compose project in turns.
func TestDeployerKeepsProtectedData(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "desk", Machines: 2}))
	c.Bring("m1", "app1.tar", testimages.ArchiveWith(c, "app:1", "1"))
	c.Bring("m1", "app2.tar", testimages.ArchiveWith(c, "app:2", "2"))
	console.Run(c, deskFiles, []console.Step{
		{"", "tar -c desk | inside 'tar -x && clusterd operator ci --role deployer --set desk' && clusterctl secret set backup repository", console.AtOnce, 0, ""},
		{"the keys need a grant", "ci apply -y $both", console.AtOnce, 5, "prod.yaml:1.*grant --set desk --copies 2"},
		{"", "clusterctl grant --set desk --copies 2 --backup backup --isolate && ci apply -y $both", console.AtOnce, 0, "records up to 64 MiB"},
		{"", "ci exec desk-db -- cp /db.conf /data/row && ci exec desk-db chown 999 /data/row && clusterctl volume backup desk_rows", console.AtOnce, 0, ""},
		{"the admin's turn changes nothing", "inside clusterctl apply --dry-run $both", console.AtOnce, 0, ""},
		{"CI forgets a file", "ci apply -y desk/compose.yaml", console.AtOnce, 5, "may not end the backups of desk_rows"},
		{"", "ci compose -f desk/compose.yaml down -v", console.AtOnce, 5, "may not end the backups of desk_rows"},
		{"", "ci volume rm --yes desk_rows", console.AtOnce, 5, "may not remove copies"},
		{"unchanged keys need no grant", "clusterctl grant remove --set desk --copies --backup backup && inside sed -i s/V=1/V=2/ desk/compose.yaml && ci apply -y $both", console.AtOnce, 0, ""},
		{"", "ci rollback --set desk && ci exec desk-db -- stat -c %u /data/row", console.AtOnce, 0, "999\n$"},
		{"", "clusterctl grant --set desk --host desk.test && clusterctl ingress declare middleware office@file allow=192.0.2.0/24", console.AtOnce, 0, ""},
		{"its labels become guards", "ci apply -y $both desk/site.yaml desk/private.yaml && ci cat desk-db", console.AtOnce, 0, "allow=192.0.2.0/24 password=desk-users"},
		{"CI forgets their file", "ci apply -y $both desk/site.yaml", console.AtOnce, 5, "which protects it now"},
		{"a push ends at the limit", "clusterctl grant --set desk --images 100 && ci image push app1.tar", console.AtOnce, 5, "exceeds their limit"},
		{"", "clusterctl grant --set desk --images 1G && ci image push app1.tar && ci grant list --fields images", console.AtOnce, 0, "iB of 1"},
		{"above it, no push begins", "clusterctl grant --set desk --images 100 && ci image push app2.tar", console.AtOnce, 5, "image rm"},
		{"", "ci image rm app:1", console.AtOnce, 0, ""},
		{"a set stays off the control machine", "clusterctl grant --set far --no-control-machines && clusterctl apply -y far && clusterctl list-units --no-legend --fields hostname 'far*' | xargs echo on", console.AtOnce, 0, "on m2\n$"},
	})
}
