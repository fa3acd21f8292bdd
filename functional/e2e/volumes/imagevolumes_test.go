package volumes

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
)

const declaredFiles = `
-- stacks/wiki.yml --
x-base: &base {image: "store:1", command: sleep infinity, stop_signal: SIGKILL, restart: always, x-cluster: {UpdateSettle: 1s, Prefer: hostname=m2}}
services:
  db: *base
  web: {<<: *base, scale: 2}
-- stacks/blog.yml --
services:
  db: {image: "store:1"}
-- old/compose.yaml --
services:
  db: {image: "store:1", command: sleep infinity, stop_signal: SIGKILL, x-cluster: {UpdateSettle: 1s}}
-- report.service --
[Service]
ExecStart=/bin/sleep infinity
-- memo.container --
[Container]
Image=store:1
Exec=sleep infinity
StopSignal=SIGKILL
[X-Cluster]
Prefer=hostname=m2
-- pair/compose.yaml --
services:
  app: {image: "store:1", command: sleep infinity, stop_signal: SIGKILL, scale: 2, volumes: [/data]}
-- till/compose.yaml --
services:
  app: {image: "store:1", command: sleep infinity, stop_signal: SIGKILL, userns_mode: auto, scale: 2, x-cluster: {UpdateSettle: 1s}}
-- own/compose.yaml --
services:
  app: {build: ., command: /busybox sleep infinity, stop_signal: SIGKILL, x-cluster: {UpdateSettle: 1s}}
-- own/Dockerfile --
FROM scratch
COPY busybox /
VOLUME /state
-- tools/buildah --
#!/bin/sh
PATH=/usr/sbin:/usr/bin BUILDAH_ISOLATION=chroot exec buildah --root "${0%/*}/store" --runroot "${0%/*}/run" --storage-driver vfs "$@"
-- functions --
writes() { clusterctl exec $1 sh -c "echo $2 >/data/file"; }
has() { echo $(for unit in ${@:-stacks-db stacks-web@1 stacks-web@2}; do clusterctl exec $unit cat /data/file; done); }
on_m2() { clusterctl lab shell m2 -- "$@"; }
deployer() { clusterctl lab shell m1 -- sh -c "cd /root && clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt $*"; }
`

// TestApplyDestroysNothingInSilence follows the data in an image's VOLUME, which no file mentions.
func TestApplyDestroysNothingInSilence(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "declared", Machines: 2}))
	pushImageWithVolume(c, "library/store:1", "library/store:2")
	console.Run(c, declaredFiles, []console.Step{
		{"the plan knows an image that no machine has", "clusterctl apply -y stacks/wiki.yml", console.AtOnce, 0, "/data of db is kept in stacks_service.db.data"},
		{"", "writes stacks-db a && writes stacks-web@1 b && writes stacks-web@2 c && clusterctl apply --dry-run stacks/wiki.yml", console.AtOnce, 0, "5 as before"},
		{"the data survives a crash", "clusterctl kill --signal KILL stacks-db", console.AtOnce, 0, ""},
		{"", "clusterctl show -p NRestarts --value stacks-db; has", cluster.Soon, 0, "\n1\n.*a b c\n$"},
		{"a restart and an update", "clusterctl restart stacks-db && clusterctl apply -y --image db=store:2 stacks/wiki.yml && has", console.AtOnce, 0, "\na b c\n$"},
		{"an image that can't be read", "clusterctl apply --dry-run --image db=127.0.0.1:1/store stacks/wiki.yml", console.AtOnce, 8, "not known whether.*/data of db is kept"},
		{"and a move", "clusterctl volume move stacks_service.db.data m1 --stop && has", console.AtOnce, 0, "\na b c\n$"},
		{"a second file of the directory is refused", "clusterctl apply --dry-run stacks/blog.yml", console.AtOnce, 5, "came from wiki.yml"},
		{"unless the application is named", "clusterctl apply --dry-run --set stacks stacks/blog.yml", console.AtOnce, 8, "removed"},

		{"unit files name no volume", "clusterctl convert old -o units && clusterctl apply -y --set old units && writes old-db d", console.AtOnce, 0, ""},
		{"but the machine keeps the data", "clusterctl restart old-db && has old-db", console.AtOnce, 0, "\nd\n$"},
		{"", "clusterctl volume list", cluster.Soon, 0, "image-volume.old-db..data"},
		{"such a service is left alone", "clusterctl apply -y old", console.AtOnce, 0, "2 as before"},
		{"and may restart", "clusterctl compose -p old restart && has old-db", console.AtOnce, 0, "\nd\n$"},
		{"its next change mounts the volume", "clusterctl apply -y --set old --image db=store:2 old",
			console.AtOnce, 0, "1 changed"},
		{"", "clusterctl cat old-db && has old-db", console.AtOnce, 0, "source=image-volume.old-db..data.*\nd\n$"},
		{"", "clusterctl apply -y old && has old-db", console.AtOnce, 0, "\nd\n$"},

		{"replicas", "clusterctl convert pair -o two && clusterctl apply -y --set pair two", console.AtOnce, 0, ""},
		{"", "writes pair-app@2 p && clusterctl restart pair-app@2 && has pair-app@2", console.AtOnce, 0, "\np\n$"},
		{"down -v", "cd pair && clusterctl compose -p pair down -v", console.AtOnce, 0,
			"image-volume.pair-app.2..data removed"},

		{"a container gets a volume", "clusterctl start memo.container && writes memo g", console.AtOnce, 0, ""},
		{"", "on_m2 cat /var/lib/nsrun/volumes/image-volume.memo..data/file", cluster.Soon, 0, "g\n$"},
		{"and keeps it", "clusterctl stop memo && clusterctl start memo && has memo", console.AtOnce, 0, "\ng\n$"},
		{"and takes it along", "clusterctl move memo m1 && has memo", console.AtOnce, 0, "\ng\n$"},

		{"a unit does not take the project's place", "clusterctl apply --dry-run --set old old/compose.yaml report.service", console.AtOnce, 8, "1 new, 2 as before"},
		{"", "cp report.service old; clusterctl apply --dry-run --set old old", console.AtOnce, 2, "all services of the project old"},

		{"a deployer's replicas get volumes", "tar -c till | clusterctl lab shell m1 -- sh -c 'cd /root && tar -x && clusterd operator ci --role deployer --set till'", console.AtOnce, 0, ""},
		{"", "deployer apply -y till && writes till-app@2 e && deployer apply --dry-run till", console.AtOnce, 0, "/data of app is kept"},
		{"so does a built image", `cp /bin/busybox own; chmod +x tools/buildah; env PATH="$PWD/tools" "$(which clusterctl)" apply -y own && clusterctl cat own-app`, console.AtOnce, 0, "source=own_service.app.state"},

		{"the data survives a reboot", "clusterctl lab shell m2 -- find /var/lib/nsrun/volumes -exec sync {} + && clusterctl lab kill m2 && clusterctl lab start m2", console.AtOnce, 0, ""},
		{"", "has; has till-app@2", cluster.Failover, 0, "a b c\n.*e\n$"},
	})
}
