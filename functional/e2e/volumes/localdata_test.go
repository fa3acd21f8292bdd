package volumes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/console"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// localDataFiles have each kind of storage, and no option about data.
const localDataFiles = `
-- kinds/named.container --
[Container]
Image=busybox
Volume=notes:/data
IDLE
-- kinds/image.container --
[Container]
Image=store:1
IDLE
-- kinds/host.container --
[Container]
Image=busybox
Volume=/var/notes:/data
IDLE
-- kinds/state.service --
[Service]
StateDirectory=notes
ExecStart=/bin/sleep infinity
PLACE
-- kinds/unwritten.service --
[Service]
ExecStartPre=/bin/mkdir -p /var/none
ExecStart=/bin/sleep infinity
PLACE
-- kinds/late.service --
[Service]
ExecStartPre=/bin/mkdir -p /var/late
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'test ! -e /run/saves || echo late >/var/late/row'
PLACE
-- kinds/stateless.service --
[Service]
ExecStart=/bin/sleep infinity
PLACE
-- shared.service --
[Service]
ReadWritePaths=-/var/share
ExecStart=/bin/sh -c 'hostname >>/var/share/starts; exec sleep infinity'
PLACE
-- functions --
quiet() { command clusterctl "$@" 2>/dev/null; }
on() { m=$1; shift; clusterctl lab shell $m -- sh -c "$*"; }
file() { [ $1 = state ] && echo /var/lib/notes/row || echo /data/row; }
writes() { for u in named image host state; do clusterctl exec $u -- sh -c "echo $u >$(file $u); sync $(file $u) $(dirname $(file $u))" || return; done; }
rows() { echo $(for u in ${@:-named image host state}; do quiet exec $u -- cat $(file $u); done); }
where() { echo $(for u; do quiet list-units --no-legend --fields hostname,active $u.service; done); }
serves() { on m1 'mkdir /var/export; ufw allow 2222; systemd-run systemd-socket-activate -l 2222 -a --inetd /usr/lib/openssh/sftp-server'; }
mounts() { on $1 'mkdir -p /var/share; mknod /dev/fuse c 10 229; systemd-run -p Type=forking sshfs -o directport=2222 m1:/var/export /var/share'; }
`

const allRows = "^named image host state\n$"

// localDataOn returns those files, with units that prefer a machine.
func localDataOn(machine int) string {
	place := fmt.Sprintf("[X-Cluster]\nUpdateSettle=1\nPrefer=hostname=m%d", machine)
	idle := "Exec=sleep infinity\nStopSignal=SIGKILL\n" + place
	return strings.NewReplacer("IDLE", idle, "PLACE", place).Replace(localDataFiles)
}

// TestUnitsStayWithEachKindOfStorage reboots, drains and removes the machine of units without options.
func TestUnitsStayWithEachKindOfStorage(t *testing.T) {
	t.Parallel()
	needs.Program(t, "sshfs", "sshfs")
	needs.Program(t, "/usr/lib/openssh/sftp-server", "openssh-sftp-server")
	for machines, rest := range map[int][]console.Step{1: localDataOnOne, 2: localDataOnTwo, 3: localDataOnThree} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			cluster.TakeTurn(t)
			c := cluster.Boot(t, cluster.Servers(lab.Options{Name: fmt.Sprint("kinds", machines), Machines: machines}))
			pushImageWithVolume(c, "library/store:1")
			first := []console.Step{
				{"units start", fmt.Sprintf("on m%d mkdir /var/notes && clusterctl apply -y kinds", machines), console.AtOnce, 0, ""},
				{"", "writes && serves", console.AtOnce, 0, ""},
			}
			console.Run(c, localDataOn(machines), slices.Concat(first, rest))
		})
	}
}

var localDataOnOne = []console.Step{
	{"a share is used", "mounts m1 && clusterctl start shared.service", console.AtOnce, 0, ""},
	{"", "on m1 cat /var/export/starts", cluster.Soon, 0, "^m1\n$"},
	{"", "clusterctl destroy shared", console.AtOnce, 0, ""},
	{"a power cut loses nothing", "clusterctl lab kill m1 && clusterctl lab start m1", console.AtOnce, 0, ""},
	{"", "rows", cluster.Failover, 0, allRows},
}

var localDataOnTwo = []console.Step{
	{"a plain reboot moves only the stateless unit", "on m2 systemctl poweroff --no-block", console.AtOnce, 0, ""},
	{"", "where stateless", cluster.Failover, 0, "^m1 active\n$"},
	{"", "clusterctl explain state", cluster.Soon, 6, `its data \(/var/lib/notes\) is on m2`},
	{"", "on m1 'cd /var; ls -d lib/notes notes none lib/nsrun/volumes/* 2>/dev/null; true'", console.AtOnce, 0, "^$"},
	{"", "clusterctl lab start m2", cluster.Soon, 0, ""},
	{"", "rows", cluster.Failover, 0, allRows},

	{"a machine without the share gets no unit of it", "mounts m2 && clusterctl start shared.service", console.AtOnce, 0, ""},
	{"", "clusterctl move shared m1", console.AtOnce, 1, "no network file system at /var/share"},
	{"", "where shared", cluster.Soon, 0, "^m2 active\n$"},
	{"", "mounts m1 && clusterctl restart shared", console.AtOnce, 0, ""},

	{"a drain takes along what it can", "on m2 touch /run/saves; clusterctl machine drain m2", console.AtOnce, 6,
		"host.service can't leave.*late.service can't leave.*named.service can't leave"},
	{"", "where image state unwritten shared host late", cluster.Soon, 0, "^(m1 active ){4}m2 active m2 active\n$"},
	{"", "rows", console.AtOnce, 0, allRows},
	{"", "on m2 'cat /var/late/row; ls /var/lib/nsrun/volumes'", cluster.Soon, 0, "^late\nnotes\n$"},
}

var localDataOnThree = []console.Step{
	{"the status names what would wait", "clusterctl simulate --lose m3", cluster.Soon, 6, "data of.*host.*image"},
	{"", "mounts m2 && mounts m3 && clusterctl start shared.service", console.AtOnce, 0, ""},
	{"a partition starts no second writer", "clusterctl lab partition m3", console.AtOnce, 0, ""},
	{"", "where stateless", cluster.Failover, 0, "m[12] active"},
	{"", "clusterctl list-units shared.service", cluster.Soon, 0, "may still write to the unit's network file system"},
	{"", "clusterctl lab heal m3", console.AtOnce, 0, ""},
	{"", "rows", cluster.Failover, 0, allRows},

	{"the share's unit moves once its machine is off", "clusterctl lab kill m3", console.AtOnce, 0, ""},
	{"", "clusterctl machine confirm-dead --yes m3", cluster.Failover, 0, ""},
	{"", "on m1 cat /var/export/starts", cluster.Failover, 0, "^m3\nm2\n$"},

	{"a removal starts nothing empty", "clusterctl machine remove --yes m3", cluster.Failover, 0, "its units wait"},
	{"", "quiet volume problems | grep -c 'waits for its data'", cluster.Soon, 0, "^6\n$"},
	{"", "clusterctl explain image", cluster.Soon, 6, "volume promote image-volume.image..data"},
	{"", "quiet list-units --fields unit,active | grep -c ' active'", console.AtOnce, 0, "^2\n$"},
	{"until the data is given up", "clusterctl volume promote --yes /var/lib/notes/", console.AtOnce, 0, "given up"},
	{"", "where state", cluster.Soon, 0, "m[12] active"},
	{"or restored", "echo named >row; tar cf a.tar row; quiet volume import notes a.tar --machine m2", console.AtOnce, 0, ""},
	{"", "rows named", cluster.Soon, 0, "^named\n$"},
	{"", "quiet volume problems | grep -c 'waits for its data'", cluster.Soon, 0, "^4\n$"},
}

const dataDiskFunctions = `formats() { on m2 'truncate -s 64M /var/disk.img && mkfs.ext4 -qF /var/disk.img && sync'; }
attaches() { on m2 'for n in $(seq 0 255); do mknod /dev/loop$n b 7 $n; done; set -e
  mkdir -p /var/disk; mount -o loop /var/disk.img /var/disk
  for d in notes lib/notes lib/nsrun/volumes; do mkdir -p /var/$d /var/disk/$d; mount --bind /var/disk/$d /var/$d; done; sync'; }
missing() { quiet volume problems | grep -c 'is missing on m2'; }
`

// TestUnitsWaitForTheirDisk boots a machine without the disk that has the data of its units.
func TestUnitsWaitForTheirDisk(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "nodisk", Machines: 2}))
	pushImageWithVolume(c, "library/store:1")
	const written = "on m2 'find /var/notes /var/lib/notes /var/lib/nsrun/volumes -mindepth 1'"
	const reboot = "clusterctl lab kill m2 && clusterctl lab start m2"
	console.Run(c, localDataOn(2)+dataDiskFunctions, []console.Step{
		{"units write", "formats && attaches && clusterctl apply -y kinds && writes", console.AtOnce, 0, ""},
		{"", "clusterctl restart host state", console.AtOnce, 0, ""}, // or else the machine may look only in a minute
		{"the disk is not mounted", reboot, console.AtOnce, 0, ""},
		{"", "missing", cluster.Failover, 0, "^4\n$"},
		{"", "clusterctl list-units state.service", cluster.Soon, 0, `waits for its data \(/var/lib/notes\), which is missing`},
		{"others run", "where unwritten", cluster.Soon, 0, "^m2 active\n$"},
		{"a drain takes nothing for empty", "clusterctl machine drain m2", console.AtOnce, 6, "image.service can't.*state.service can't"},
		{"", "clusterctl machine restore m2 && " + written, console.AtOnce, 0, "m2[^/]*$"},
		{"the disk returns", "attaches", console.AtOnce, 0, ""},
		{"", "rows", cluster.Soon, 0, allRows},
		{"", "missing", cluster.Soon, 1, "^0\n$"},

		{"a deletion holds nothing", "clusterctl stop state && on m2 rm /var/lib/notes/row", console.AtOnce, 0, ""},
		{"", "clusterctl start state", console.AtOnce, 0, ""},

		{"the disk is gone for good", reboot, console.AtOnce, 0, ""},
		{"", "missing", cluster.Failover, 0, "^3\n$"},
		{"a stop and a start end", "clusterctl stop host && clusterctl start host", console.AtOnce, 1, "stopped.*/var/notes is missing"},
		{"one is given up", "clusterctl volume promote --yes /var/notes", console.AtOnce, 0, "given up"},
		{"", "where host state", cluster.Soon, 0, "^m2 active m2 active\n$"},
		{"an image's volume, too", "clusterctl volume promote --yes image-volume.image..data", console.AtOnce, 0, "given up"},
		{"", "where image", cluster.Soon, 0, "^m2 active\n$"},
		{"one is restored", "echo named >row; tar cf a.tar row; clusterctl volume import notes a.tar --stop", console.AtOnce, 0, ""},
		{"", "rows named", cluster.Soon, 0, "^named\n$"},
		{"", "clusterctl status", cluster.Soon, 0, "all is well"},
	})
}

// TestCopiesWaitForAMissingDisk adds Copies= to units whose disk is not mounted.
func TestCopiesWaitForAMissingDisk(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "pooldisk", Machines: 2}))
	pushImageWithVolume(c, "library/store:1")
	const files = "kinds/named.container kinds/state.service"
	console.Run(c, localDataOn(2)+dataDiskFunctions, []console.Step{
		{"units write", "formats && attaches && clusterctl apply -y kinds && writes", console.AtOnce, 0, ""},
		{"", "clusterctl restart host state", console.AtOnce, 0, ""},
		{"the disk is not mounted", "clusterctl lab kill m2 && clusterctl lab start m2", console.AtOnce, 0, ""},
		{"", "missing", cluster.Failover, 0, "^4\n$"},
		{"they ask for copies", `printf 'Copies=2\nMaxLoss=1min\n' | tee -a ` + files, console.AtOnce, 0, ""},
		{"", "clusterctl start --replace --no-block " + files, console.AtOnce, 0, ""},
		{"", "quiet list-units named.service state.service | grep -c 'to replicate its volumes'", cluster.Soon, 0, "^2\n$"},
		{"", "missing", console.AtOnce, 0, "^4\n$"},
		{"the disk returns", "attaches", console.AtOnce, 0, ""},
		{"", "rows named", time.Minute + cluster.Soon, 0, "^named\n$"}, // the machine looks once a minute
		{"a mount point stays out", "clusterctl list-units state.service", cluster.Soon, 0, "another file system is mounted"},
	})
}

const slowStopFile = `
-- state.service --
[Service]
StateDirectory=notes
ExecStart=/bin/sleep infinity
ExecStop=/bin/sh -c 'test ! -e /run/slow || { touch /run/stopping; sleep infinity; }'
TimeoutStopSec=infinity
[X-Cluster]
Prefer=hostname=m2
`

// TestMoveWaitsForTheDiskOfItsSource cuts the power in a drain, and boots the machine without its data disk.
func TestMoveWaitsForTheDiskOfItsSource(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "movedisk", Machines: 2}))
	const write = "on m2 'echo state >/var/lib/notes/row; sync'"
	console.Run(c, slowStopFile+localDataOn(2)+dataDiskFunctions, []console.Step{
		{"a unit writes", "formats && attaches && clusterctl start state.service && " + write, console.AtOnce, 0, ""},
		{"", "clusterctl restart state && on m2 touch /run/slow", console.AtOnce, 0, ""},
		{"its move begins", "clusterctl machine drain m2 --no-block", console.AtOnce, 0, ""},
		{"", "on m2 test -e /run/stopping", cluster.Soon, 0, ""},
		{"the disk is not mounted", "clusterctl lab kill m2 && clusterctl lab start m2", console.AtOnce, 0, ""},
		{"", "clusterctl list-units state.service", cluster.Failover, 0, "its disk is not mounted"},
		{"", "missing", cluster.Soon, 0, "^1\n$"},
		{"the disk returns", "attaches", console.AtOnce, 0, ""},
		{"", "where state && rows state", cluster.Soon, 0, "^m1 active\nstate\n$"},
	})
}

const ownMountFiles = `
-- var-store.mount --
[Mount]
What=/var/disk/notes
Where=/var/store
Options=bind
[X-Cluster]
Prefer=hostname=m2
-- store.service --
[Unit]
Requires=var-store.mount
After=var-store.mount
[Service]
ReadWritePaths=/var/store
ExecStart=/bin/sleep infinity
[X-Cluster]
Prefer=hostname=m2
`

// TestUnitMountsItsOwnDisk starts a unit whose disk only its own start mounts.
func TestUnitMountsItsOwnDisk(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "ownmount", Machines: 2}))
	console.Run(c, ownMountFiles+localDataOn(2)+dataDiskFunctions, []console.Step{
		{"it has data", "formats && attaches && on m2 'echo kept >/var/notes/row'", console.AtOnce, 0, ""},
		{"", "clusterctl load var-store.mount && clusterctl start store.service", console.AtOnce, 0, ""},
		{"", "clusterctl restart store", console.AtOnce, 0, ""},
		{"the disk is unmounted", "clusterctl stop store && on m2 systemctl stop var-store.mount", console.AtOnce, 0, ""},
		{"a start mounts it", "clusterctl start store && on m2 cat /var/store/row", console.AtOnce, 0, "kept\n$"},
		{"", "missing", cluster.Soon, 1, "^0\n$"},
	})
}

// pushImageWithVolume pushes busybox with VOLUME /data.
func pushImageWithVolume(c *cluster.Cluster, names ...string) {
	c.Helper()
	image, err := lab.Busybox(c.Context())
	c.Check(err)
	image, err = mutate.Config(image, v1.Config{
		Env: []string{"PATH=/bin:/usr/bin"}, Volumes: map[string]struct{}{"/data/": {}},
	})
	c.Check(err)
	images := map[string]v1.Image{}
	for _, name := range names {
		images[name] = image
	}
	c.Check(c.Lab.Push(c.Context(), images))
}
