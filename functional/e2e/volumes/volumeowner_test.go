package volumes

import (
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

const ownerFiles = `-- shop/shop.container --
[Container]
Image=busybox
Exec=sh -c 'test -e /d/rows || echo 42 >/d/rows; exec sleep infinity'
StopSignal=KILL
Network=none
Volume=data:/d
[X-Cluster]
MachineID=m2
UpdateSettle=0
-- blog/blog.container --
[Container]
Image=busybox
Exec=sleep infinity
StopSignal=KILL
Network=none
Volume=data:/d
[X-Cluster]
UpdateSettle=0
-- wiki/compose.yaml --
services:
  web: {image: busybox, command: sleep infinity, stop_signal: SIGKILL, network_mode: none, volumes: ["pages:/p"], x-cluster: {UpdateSettle: 0}}
volumes:
  pages: {name: pages, external: true}
-- functions --
ssh() { clusterctl lab shell ${1#root@} -- sh -c "$2"; }
hires() { tar -c blog | ssh m1 "cd /root; tar -x; sed -i -e '2a UserNS=auto' -e '2a DropCapability=NET_RAW' blog/*; clusterd operator $1 --role deployer --set $1"; }
ci() { s=$1; shift; ssh m1 "cd /root; clusterctl --endpoint https://10.77.0.11:7421 --cert $s.crt --key $s.key --ca $s-ca.crt $*"; }
in_docker() { d=/var/lib/docker/volumes/pages/_data; ssh m1 "mkdir -p $d; echo kept >$d/file"; }
`

// TestVolumesOfOtherApplications mounts one application's volume in others, and misses an external one.
func TestVolumesOfOtherApplications(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "owner", Machines: 2})
	const rows = "clusterctl exec pr-1-blog cat /d/rows && clusterctl exec pr-2-blog cat /d/rows"
	console.Run(c, ownerFiles, []console.Step{
		{"the owner", "clusterctl apply -y shop", console.AtOnce, 0, ""},
		{"another application", "clusterctl apply -y blog", console.AtOnce, 5, "blog.container:6: the volume data belongs to the application shop"},
		{"declares it external", "echo ExternalVolume=data >>blog/blog.container; clusterctl apply -y blog", console.AtOnce, 0, ""},
		{"two previews", "clusterctl apply -y --as pr-1 blog && clusterctl apply -y --as pr-2 blog", console.AtOnce, 0, ""},
		{"", rows, console.AtOnce, 0, "42\n.*42\n$"},
		{"none deletes it", "for s in pr-1 pr-2; do clusterctl destroy --set $s --purge --yes; done", console.AtOnce, 0, "data: it is external"},
		{"", "clusterctl exec blog cat /d/rows && clusterctl status", cluster.Soon, 0, "42\n.*all is well"},
		{"a deployer needs a grant", "hires pr-3 && ci pr-3 apply -y --as pr-3 blog", console.AtOnce, 5, "grant --set pr-3 --external-volume data"},
		{"", "for s in pr-3 pr-4; do clusterctl grant --set $s --external-volume data; done", console.AtOnce, 0, ""},
		{"", "hires pr-4 && for s in pr-3 pr-4; do ci $s apply -y --as $s blog || exit; done >plans", console.AtOnce, 0, ""},
		{"", "grep 'starts empty' plans", console.AtOnce, 1, ""},
		{"", "ci pr-3 exec pr-3-blog cat /d/rows && ci pr-4 exec pr-4-blog cat /d/rows", console.AtOnce, 0, "42\n.*42\n$"},
		{"", "for s in pr-3 pr-4; do ci $s destroy --set $s --purge --yes || exit; done", console.AtOnce, 0, ""},
		{"which doesn't make it the owner", "ssh m1 'sed -i /External/d /root/blog/*'; ci pr-3 apply -y --as pr-3 blog", console.AtOnce, 0, ""},
		{"", "ci pr-3 exec pr-3-blog ls /d/rows", console.AtOnce, 1, "No such file"},
		{"", "ci pr-3 destroy --set pr-3 --purge --yes; ci pr-3 volume rm --yes data", console.AtOnce, 4, ""},
		{"", "clusterctl exec blog cat /d/rows", console.AtOnce, 0, "42\n$"},
		{"an operator deletes it", "clusterctl destroy --yes --set shop; clusterctl stop blog; clusterctl volume rm --yes data", console.AtOnce, 0, ""},
		{"it is not made again", "clusterctl start --timeout 20s blog || clusterctl explain blog; true", console.AtOnce, 0, "external volume data"},
		{"", "clusterctl volume list | grep -w data", console.AtOnce, 1, ""},
		{"its data returns elsewhere", "echo 7 >rows; tar -c rows | clusterctl volume import data --machine m1", console.AtOnce, 0, ""},
		{"", "clusterctl start blog >&2 && clusterctl exec blog cat /d/rows", cluster.Soon, 0, "7\n$"},
		{"a missing external volume", "clusterctl apply -y wiki", console.AtOnce, 5, "compose.yaml:2.*the external volume pages does not exist"},
		{"docker has it", "in_docker; sed -i 's/, external: true//' wiki/compose.yaml; clusterctl apply -y wiki", console.AtOnce, 5, "although docker on m1"},
		{"the empty start", `eval "$(clusterctl apply -y wiki 2>&1 | sed -n 's/.*to start empty: //p')"`, console.AtOnce, 0, ""},
		{"", "clusterctl apply -y wiki >&2 && clusterctl exec wiki-web sh -c 'touch /p/new; ls /p'", console.AtOnce, 0, "new\n$"},
	})
}

const sharingFiles = `-- shop/shop.container --
[Container]
Image=busybox
Exec=sleep infinity
StopSignal=KILL
Volume=data:/d
[X-Cluster]
UpdateSettle=0
-- report/compose.yaml --
services:
  web:
    image: busybox
    command: sleep ${PAUSE:-infinity}
    stop_signal: SIGKILL
    restart: always
    volumes: ["own:/own", "data:/d"]
    x-cluster: {UpdateSettle: 0}
volumes:
  own: {x-cluster: {Backup: daily}}
  data: {external: true}
-- functions --
writes() { clusterctl exec report-web sh -c "echo $1 | tee /own/row >/d/row; sync"; }
rows() { echo $(clusterctl exec report-web cat /own/row /d/row 2>/dev/null); }
`

// TestGoingBackSparesAnExternalVolume restores and rolls back a set that mounts the volume of another.
func TestGoingBackSparesAnExternalVolume(t *testing.T) {
	cluster.TakeTurn(t)
	needs.Program(t, "restic", "restic")
	c := cluster.Boot(t, lab.Options{Name: "spared", Machines: 1})
	const repository = `printf 'RESTIC_REPOSITORY=/var/backups/repo\nRESTIC_PASSWORD=horse\n' | clusterctl secret set backup`
	console.Run(c, sharingFiles, []console.Step{
		{"", repository + " && clusterctl apply -y shop && clusterctl apply -y report", console.AtOnce, 0, ""},
		{"", "writes one && clusterctl volume backup --all && writes two", cluster.Soon, 0, ""},
		{"a restore", "clusterctl restore --set report --yes", console.AtOnce, 0, "data is left out: it belongs to the application shop"},
		{"", "rows", cluster.Soon, 0, "^one two\n$"},
		{"of one volume", "writes three && clusterctl volume restore report_own --from-backup --replace --stop", console.AtOnce, 0, ""},
		{"", "rows", cluster.Soon, 0, "^one three\n$"},
		{"a rollback", "PAUSE=1d clusterctl apply -y report && writes four", console.AtOnce, 0, ""},
		{"", "clusterctl rollback --set report --data --yes", console.AtOnce, 0, "data stays as it is"},
		{"", "rows", cluster.Soon, 0, "^one four\n$"},
	})
}
