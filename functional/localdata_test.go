package functional

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"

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
	for machines, rest := range map[int][]typed{1: localDataOnOne, 2: localDataOnTwo, 3: localDataOnThree} {
		t.Run(fmt.Sprint(machines), func(t *testing.T) {
			takeTurn(t)
			c := ownCluster(t, servers(lab.Options{Name: fmt.Sprint("kinds", machines), Machines: machines}))
			c.pushImageWithVolume("library/store:1")
			first := []typed{
				{"units start", fmt.Sprintf("on m%d mkdir /var/notes && clusterctl apply -y kinds", machines), atOnce, 0, ""},
				{"", "writes && serves", atOnce, 0, ""},
			}
			c.types(localDataOn(machines), slices.Concat(first, rest))
		})
	}
}

var localDataOnOne = []typed{
	{"a share is used", "mounts m1 && clusterctl start shared.service", atOnce, 0, ""},
	{"", "on m1 cat /var/export/starts", soon, 0, "^m1\n$"},
	{"", "clusterctl destroy shared", atOnce, 0, ""},
	{"a power cut loses nothing", "clusterctl lab kill m1 && clusterctl lab start m1", atOnce, 0, ""},
	{"", "rows", failover, 0, allRows},
}

var localDataOnTwo = []typed{
	{"a plain reboot moves only the stateless unit", "on m2 systemctl poweroff --no-block", atOnce, 0, ""},
	{"", "where stateless", failover, 0, "^m1 active\n$"},
	{"", "clusterctl explain state", soon, 6, `its data \(/var/lib/notes\) is on m2`},
	{"", "on m1 'cd /var; ls -d lib/notes notes none lib/nsrun/volumes/* 2>/dev/null; true'", atOnce, 0, "^$"},
	{"", "clusterctl lab start m2", soon, 0, ""},
	{"", "rows", failover, 0, allRows},

	{"a machine without the share gets no unit of it", "mounts m2 && clusterctl start shared.service", atOnce, 0, ""},
	{"", "clusterctl move shared m1", atOnce, 1, "no network file system at /var/share"},
	{"", "where shared", soon, 0, "^m2 active\n$"},
	{"", "mounts m1 && clusterctl restart shared", atOnce, 0, ""},

	{"a drain takes along what it can", "on m2 touch /run/saves; clusterctl machine drain m2", atOnce, 6,
		"host.service can't leave.*late.service can't leave.*named.service can't leave"},
	{"", "where image state unwritten shared host late", soon, 0, "^(m1 active ){4}m2 active m2 active\n$"},
	{"", "rows", atOnce, 0, allRows},
	{"", "on m2 'cat /var/late/row; ls /var/lib/nsrun/volumes'", soon, 0, "^late\nnotes\n$"},
}

var localDataOnThree = []typed{
	{"the status names what would wait", "clusterctl simulate --lose m3", soon, 6, "data of.*host.*image"},
	{"", "mounts m2 && mounts m3 && clusterctl start shared.service", atOnce, 0, ""},
	{"a partition starts no second writer", "clusterctl lab partition m3", atOnce, 0, ""},
	{"", "where stateless", failover, 0, "m[12] active"},
	{"", "clusterctl list-units shared.service", soon, 0, "may still write to the unit's network file system"},
	{"", "clusterctl lab heal m3", atOnce, 0, ""},
	{"", "rows", failover, 0, allRows},

	{"the share's unit moves once its machine is off", "clusterctl lab kill m3", atOnce, 0, ""},
	{"", "clusterctl machine confirm-dead --yes m3", failover, 0, ""},
	{"", "on m1 cat /var/export/starts", failover, 0, "^m3\nm2\n$"},

	{"a removal starts nothing empty", "clusterctl machine remove --yes m3", failover, 0, "its units wait"},
	{"", "quiet volume problems | grep -c 'waits for its data'", soon, 0, "^6\n$"},
	{"", "clusterctl explain image", soon, 6, "volume promote image-volume.image..data"},
	{"", "quiet list-units --fields unit,active | grep -c ' active'", atOnce, 0, "^2\n$"},
	{"until the data is given up", "clusterctl volume promote --yes /var/lib/notes/", atOnce, 0, "given up"},
	{"", "where state", soon, 0, "m[12] active"},
	{"or restored", "echo named >row; tar cf a.tar row; quiet volume import notes a.tar --machine m2", atOnce, 0, ""},
	{"", "rows named", soon, 0, "^named\n$"},
	{"", "quiet volume problems | grep -c 'waits for its data'", soon, 0, "^4\n$"},
}

const dataDiskFunctions = `formats() { on m2 'truncate -s 64M /var/disk.img && mkfs.ext4 -qF /var/disk.img && sync'; }
attaches() { on m2 'for n in $(seq 0 255); do mknod /dev/loop$n b 7 $n; done; set -e
  mkdir -p /var/disk; mount -o loop /var/disk.img /var/disk
  for d in notes lib/notes lib/nsrun/volumes; do mkdir -p /var/$d /var/disk/$d; mount --bind /var/disk/$d /var/$d; done; sync'; }
missing() { quiet volume problems | grep -c 'is missing on m2'; }
`

// TestUnitsWaitForTheirDisk boots a machine without the disk that has the data of its units.
func TestUnitsWaitForTheirDisk(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "nodisk", Machines: 2}))
	c.pushImageWithVolume("library/store:1")
	const written = "on m2 'find /var/notes /var/lib/notes /var/lib/nsrun/volumes -mindepth 1'"
	const reboot = "clusterctl lab kill m2 && clusterctl lab start m2"
	c.types(localDataOn(2)+dataDiskFunctions, []typed{
		{"units write", "formats && attaches && clusterctl apply -y kinds && writes", atOnce, 0, ""},
		{"", "clusterctl restart host state", atOnce, 0, ""}, // or else the machine may look only in a minute
		{"the disk is not mounted", reboot, atOnce, 0, ""},
		{"", "missing", failover, 0, "^4\n$"},
		{"", "clusterctl list-units state.service", soon, 0, `waits for its data \(/var/lib/notes\), which is missing`},
		{"others run", "where unwritten", soon, 0, "^m2 active\n$"},
		{"a drain takes nothing for empty", "clusterctl machine drain m2", atOnce, 6, "image.service can't.*state.service can't"},
		{"", "clusterctl machine restore m2 && " + written, atOnce, 0, "m2[^/]*$"},
		{"the disk returns", "attaches", atOnce, 0, ""},
		{"", "rows", soon, 0, allRows},
		{"", "missing", soon, 1, "^0\n$"},

		{"a deletion holds nothing", "clusterctl stop state && on m2 rm /var/lib/notes/row", atOnce, 0, ""},
		{"", "clusterctl start state", atOnce, 0, ""},

		{"the disk is gone for good", reboot, atOnce, 0, ""},
		{"", "missing", failover, 0, "^3\n$"},
		{"a stop and a start end", "clusterctl stop host && clusterctl start host", atOnce, 1, "stopped.*/var/notes is missing"},
		{"one is given up", "clusterctl volume promote --yes /var/notes", atOnce, 0, "given up"},
		{"", "where host state", soon, 0, "^m2 active m2 active\n$"},
		{"an image's volume, too", "clusterctl volume promote --yes image-volume.image..data", atOnce, 0, "given up"},
		{"", "where image", soon, 0, "^m2 active\n$"},
		{"one is restored", "echo named >row; tar cf a.tar row; clusterctl volume import notes a.tar --stop", atOnce, 0, ""},
		{"", "rows named", soon, 0, "^named\n$"},
		{"", "clusterctl status", soon, 0, "all is well"},
	})
}

// TestCopiesWaitForAMissingDisk adds Copies= to units whose disk is not mounted.
func TestCopiesWaitForAMissingDisk(t *testing.T) {
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "pooldisk", Machines: 2}))
	c.pushImageWithVolume("library/store:1")
	const files = "kinds/named.container kinds/state.service"
	c.types(localDataOn(2)+dataDiskFunctions, []typed{
		{"units write", "formats && attaches && clusterctl apply -y kinds && writes", atOnce, 0, ""},
		{"", "clusterctl restart host state", atOnce, 0, ""},
		{"the disk is not mounted", "clusterctl lab kill m2 && clusterctl lab start m2", atOnce, 0, ""},
		{"", "missing", failover, 0, "^4\n$"},
		{"they ask for copies", `printf 'Copies=2\nMaxLoss=1min\n' | tee -a ` + files, atOnce, 0, ""},
		{"", "clusterctl start --replace --no-block " + files, atOnce, 0, ""},
		{"", "quiet list-units named.service state.service | grep -c 'to replicate its volumes'", soon, 0, "^2\n$"},
		{"", "missing", atOnce, 0, "^4\n$"},
		{"the disk returns", "attaches", atOnce, 0, ""},
		{"", "rows named", time.Minute + soon, 0, "^named\n$"}, // the machine looks once a minute
		{"a mount point stays out", "clusterctl list-units state.service", soon, 0, "another file system is mounted"},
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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "movedisk", Machines: 2}))
	const write = "on m2 'echo state >/var/lib/notes/row; sync'"
	c.types(slowStopFile+localDataOn(2)+dataDiskFunctions, []typed{
		{"a unit writes", "formats && attaches && clusterctl start state.service && " + write, atOnce, 0, ""},
		{"", "clusterctl restart state && on m2 touch /run/slow", atOnce, 0, ""},
		{"its move begins", "clusterctl machine drain m2 --no-block", atOnce, 0, ""},
		{"", "on m2 test -e /run/stopping", soon, 0, ""},
		{"the disk is not mounted", "clusterctl lab kill m2 && clusterctl lab start m2", atOnce, 0, ""},
		{"", "clusterctl list-units state.service", failover, 0, "its disk is not mounted"},
		{"", "missing", soon, 0, "^1\n$"},
		{"the disk returns", "attaches", atOnce, 0, ""},
		{"", "where state && rows state", soon, 0, "^m1 active\nstate\n$"},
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
	takeTurn(t)
	c := ownCluster(t, servers(lab.Options{Name: "ownmount", Machines: 2}))
	c.types(ownMountFiles+localDataOn(2)+dataDiskFunctions, []typed{
		{"it has data", "formats && attaches && on m2 'echo kept >/var/notes/row'", atOnce, 0, ""},
		{"", "clusterctl load var-store.mount && clusterctl start store.service", atOnce, 0, ""},
		{"", "clusterctl restart store", atOnce, 0, ""},
		{"the disk is unmounted", "clusterctl stop store && on m2 systemctl stop var-store.mount", atOnce, 0, ""},
		{"a start mounts it", "clusterctl start store && on m2 cat /var/store/row", atOnce, 0, "kept\n$"},
		{"", "missing", soon, 1, "^0\n$"},
	})
}

// pushImageWithVolume pushes busybox with VOLUME /data.
func (c *cluster) pushImageWithVolume(names ...string) {
	c.Helper()
	image, err := lab.Busybox(c.Context())
	c.check(err)
	image, err = mutate.Config(image, v1.Config{
		Env: []string{"PATH=/bin:/usr/bin"}, Volumes: map[string]struct{}{"/data/": {}},
	})
	c.check(err)
	images := map[string]v1.Image{}
	for _, name := range names {
		images[name] = image
	}
	c.check(c.lab.Push(c.Context(), images))
}
