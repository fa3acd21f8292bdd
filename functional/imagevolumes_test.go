package functional

import (
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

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
deployer() { clusterctl lab shell m1 -- sh -c "cd /root && clusterctl --endpoint https://10.77.0.11:7421 --cert ci.crt --key ci.key --ca ci-ca.crt $*"; }
`

// TestApplyDestroysNothingInSilence follows the data in an image's VOLUME, which no file mentions.
func TestApplyDestroysNothingInSilence(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "declared", Machines: 2}))
	image, err := lab.Busybox(t.Context())
	if err == nil {
		image, err = mutate.Config(image, v1.Config{Env: []string{"PATH=/bin:/usr/bin"}, Volumes: map[string]struct{}{"/data/": {}}})
	}
	if err == nil {
		err = c.lab.Push(t.Context(), map[string]v1.Image{"library/store:1": image, "library/store:2": image})
	}
	if err != nil {
		t.Fatal(err)
	}
	c.types(declaredFiles, []typed{
		{"the plan knows an image that no machine has", "clusterctl apply -y stacks/wiki.yml", atOnce, 0, "/data of db is kept in stacks_service.db.data"},
		{"", "writes stacks-db a && writes stacks-web@1 b && writes stacks-web@2 c && clusterctl apply --dry-run stacks/wiki.yml", atOnce, 0, "5 as before"},
		{"the data survives a crash", "clusterctl kill --signal KILL stacks-db", atOnce, 0, ""},
		{"", "clusterctl show -p NRestarts --value stacks-db; has", soon, 0, "\n1\n.*a b c\n$"},
		{"a restart and an update", "clusterctl restart stacks-db && clusterctl apply -y --image db=store:2 stacks/wiki.yml && has", atOnce, 0, "\na b c\n$"},
		{"an image that can't be read", "clusterctl apply --dry-run --image db=127.0.0.1:1/store stacks/wiki.yml", atOnce, 8, "not known whether.*/data of db is kept"},
		{"and a move", "clusterctl volume move stacks_service.db.data m1 --stop && has", atOnce, 0, "\na b c\n$"},
		{"a second file of the directory is refused", "clusterctl apply --dry-run stacks/blog.yml", atOnce, 5, "came from wiki.yml"},
		{"unless the set is named", "clusterctl apply --dry-run --set stacks stacks/blog.yml", atOnce, 8, "removed"},

		{"unit files get a warning", "clusterctl convert old -o units && clusterctl apply -y --set old units && writes old-db d", atOnce, 0, `declares VOLUME "/data"`},
		{"a service that runs without the volume is left alone", "clusterctl apply -y old && has old-db", atOnce, 0, "next restart empties.*\nd\n$"},
		{"and is not changed", "clusterctl apply -y --image db=store:2 old", atOnce, 5, "would empty it.*volume import.*stop db"},
		{"until its data is saved", "clusterctl cp old-db:/data/. - | clusterctl volume import old_service.db.data --machine m1 && clusterctl apply -y old && has old-db", atOnce, 0, "1 changed.*\nd\n$"},
		{"a unit does not take the project's place", "clusterctl apply --dry-run --set old old/compose.yaml report.service", atOnce, 8, "1 new, 2 as before"},
		{"", "cp report.service old; clusterctl apply --dry-run --set old old", atOnce, 2, "all services of the project old"},

		{"a deployer's replicas get volumes", "tar -c till | clusterctl lab shell m1 -- sh -c 'cd /root && tar -x && clusterd operator ci --role deployer --set till'", atOnce, 0, ""},
		{"", "deployer apply -y till && writes till-app@2 e && deployer apply --dry-run till", atOnce, 0, "/data of app is kept"},
		{"so does a built image", `cp /bin/busybox own; chmod +x tools/buildah; env PATH="$PWD/tools" "$(which clusterctl)" apply -y own && clusterctl cat own-app`, atOnce, 0, "source=own_service.app.state"},

		{"the data survives a reboot", "clusterctl lab shell m2 -- find /var/lib/nsrun/volumes -exec sync {} + && clusterctl lab kill m2 && clusterctl lab start m2", atOnce, 0, ""},
		{"", "has; has till-app@2", failover, 0, "a b c\n.*e\n$"},
	})
}
