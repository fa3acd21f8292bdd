package containers

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/harness/packaging"
	"github.com/clusterd/clusterd/functional/lab"
)

const continuityFiles = `
-- shop/compose.yaml --
x-base: &base
  image: busybox
  command: httpd -f -h /etc
  stop_signal: SIGKILL
  restart: always
  environment: [VERSION]
services:
  mq:
    <<: *base
    x-cluster: {UpdateSettle: 1s, Prefer: hostname=m1}
  db:
    <<: *base
    volumes: ["data:/data"]
    x-cluster: {UpdateSettle: 1s, Prefer: hostname=m2}
volumes: {data: {}}
-- shop/.env --
VERSION=1
-- box.pod --
[Pod]
-- member.container --
[Container]
Image=busybox
Pod=box.pod
Exec=httpd -f -h /etc
-- loop.container --
[Unit]
StartLimitIntervalSec=0
[Container]
Image=busybox
Exec=sh -c 'exit 3'
[Service]
Restart=always
RestartSec=100ms
[X-Compose]
Service=loop
Retries=10
[X-Cluster]
MachineID=m1
-- functions --
on() { m=$1; shift; clusterctl lab shell $m -- "$@"; }
name() { clusterctl exec $1 sh -c 'test $HOSTNAME = $(hostname) && wget -qO- $HOSTNAME/hostname'; }
note() { name $1 >$NOTES/$1; }
same() { name $1 | cmp - $NOTES/$1; }
mark() { clusterctl exec $1 sh -c 'echo own >/mark; chown 7 /mark; sync /mark /'; }
marked() { clusterctl exec $1 sh -c 'stat -c %u /mark && cat /mark || echo fresh'; }
crash() { on $1 systemctl kill -s KILL $2; }
layers() { on $1 sh -c 'cd /var/lib/nsrun; echo kept/*/* trash/*'; }
`

// TestContainersLast follows host names and own files from the last release through a unit's life.
func TestContainersLast(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "lasting", Machines: 2, Bin: packaging.BuiltRelease(t, packaging.LastRelease)})
	files := continuityFiles + "NOTES=" + t.TempDir() + "\n"
	console.Run(c, files, []console.Step{
		{"", "cp -r shop $NOTES && clusterctl apply -y $NOTES/shop && note shop-mq && note shop-db", console.AtOnce, 0, ""},
	})
	packaging.Upgrade(c, "m2")
	packaging.Upgrade(c, "m1")
	const kept = "(?m)^7\nown\n$"
	const compose = "cd $NOTES/shop && clusterctl compose "
	console.Run(c, files, []console.Step{
		{"the random name survives a crash", "crash m1 shop-mq", console.AtOnce, 0, ""},
		{"", "same shop-mq && mark shop-mq", cluster.Soon, 0, ""},
		{"so do files", "crash m1 shop-mq", console.AtOnce, 0, ""},
		{"", "marked shop-mq", cluster.Soon, 0, kept},
		{"both survive a restart", compose + "restart && clusterctl stop shop-mq", console.AtOnce, 0, ""},
		{"", "clusterctl start shop-mq", console.AtOnce, 0, ""},
		{"", "same shop-mq && marked shop-mq", console.AtOnce, 0, kept},
		{"a new container has no files", compose + "up -d --force-recreate mq && marked shop-mq", console.AtOnce, 0, "fresh"},
		{"", "mark shop-mq && echo VERSION=2 >$NOTES/shop/.env && " + compose + "up -d", console.AtOnce, 0, ""},
		{"", "same shop-mq && marked shop-mq", console.AtOnce, 0, "fresh"},
		{"", "layers m1", cluster.Soon, 0, `(?m)^kept/shop-mq.service/\w+ trash/\*`},
		{"a move takes the name, and removes the files", "clusterctl move shop-mq m2", console.AtOnce, 0, ""},
		{"", "same shop-mq && layers m1", cluster.Soon, 0, `(?m)^kept/\*/\* trash/\*`},
		{"both survive a power cut", "mark shop-db && clusterctl lab kill m2", console.AtOnce, 0, ""},
		{"", "clusterctl lab start m2", console.AtOnce, 0, ""},
		{"", "same shop-db && same shop-mq && marked shop-db", 2 * cluster.Soon, 0, kept},
		{"and a reboot", "clusterctl machine reboot --yes m2", console.AtOnce, 0, ""},
		{"", "same shop-db && marked shop-db", 2 * cluster.Soon, 0, kept},
		{"only the name outlives the unit", compose + "down && clusterctl compose up -d", console.AtOnce, 0, ""},
		{"", "same shop-db && marked shop-db", console.AtOnce, 0, "fresh"},

		{"a new pod keeps its name", "clusterctl start box.pod member.container && note member", console.AtOnce, 0, ""},
		{"", "clusterctl restart box-pod", console.AtOnce, 0, ""},
		{"", "same member", cluster.Soon, 0, ""},
	})
	pauses := console.Step{"", "on m1 systemctl show -p StatusText loop", time.Minute, 0, `next start is in [3-6]\d s`}
	console.Run(c, files, []console.Step{
		{"a crash loop slows down", "clusterctl start --no-block loop.container", console.AtOnce, 0, ""},
		pauses,
		{"", "clusterctl list-units loop", cluster.Soon, 0, "auto-restart"},
		{"a restart does not wait", "clusterctl restart --no-block loop", console.AtOnce, 0, ""},
		{"", "test $(on m1 journalctl -u loop | grep -c status=3) -gt 11", cluster.Soon, 0, ""},
		pauses,
		{"nor does a stop", "timeout 20 clusterctl stop loop && on m1 systemctl is-active loop", console.AtOnce, 3, "inactive"},
	})
}
