package volumes

import (
	"strings"
	"testing"
	"time"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/harness/storage"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/functional/testutil/needs"
)

// durableWrite is a command that writes, as scripts for the machine.
type durableWrite struct {
	name    string
	before  string // its result is synced
	command string // the power is cut as soon as it has succeeded
	check   string // it must succeed after the boot
	// committed lets the file system commit its journal first, which leaves names without content.
	committed bool
}

// durablePrelude begins each script. box writes a container's file: its name, and more lines.
const durablePrelude = `mkdir -p /var/work; cd /var/work; V=/var/lib/nsrun/volumes
box() { name=$1; shift; printf '%s\n' [Container] Image=busybox StopSignal=KILL "$@" >$name.container; }
idle='Exec=sleep infinity'
`

var volumeRecord = durableWrite{
	name:      "the record of a volume",
	before:    "nsrun volume create --label kept=yes old",
	command:   "nsrun volume create --label kept=yes old; nsrun volume create --label kept=yes new",
	check:     `test "$(nsrun volume ls -q -f label=kept | xargs)" = 'new old'`,
	committed: true,
}

// durableWrites leaves out the commands that write only to etcd: every row with a unit needs those.
var durableWrites = []durableWrite{
	volumeRecord,
	{
		name:    "nsrun volume create",
		command: "nsrun volume create --uid 70 owned",
		check:   "test $(stat -c %u $V/owned) = 70",
	}, {
		name:    "nsrun volume rm",
		before:  "nsrun volume create unwanted; echo 42 >$V/unwanted/sum",
		command: "nsrun volume rm unwanted",
		check:   "test ! -e $V/unwanted",
	}, {
		name:    "nsrun network create",
		command: "nsrun network create wanted",
		check:   "nsrun network inspect wanted",
	}, {
		name:    "nsrun network rm",
		before:  "nsrun network create unwanted",
		command: "nsrun network rm unwanted",
		check:   "! nsrun network inspect unwanted",
	}, {
		name:    "nsrun pull and tag",
		command: "nsrun pull busybox; nsrun tag busybox tagged",
		check:   "nsrun verify; nsrun inspect tagged",
	}, {
		name:    "nsrun rmi",
		before:  "nsrun pull busybox; nsrun tag busybox untagged",
		command: "nsrun rmi untagged",
		check:   "! nsrun inspect untagged",
	}, {
		name:    "nsrun rm",
		before:  "nsrun run --name ended busybox true",
		command: "nsrun rm ended",
		check:   "! nsrun inspect ended",
	}, {
		name:    "nsrun save",
		before:  "nsrun pull busybox",
		command: "nsrun save -o image.tar busybox",
		check:   "tar -tf image.tar",
	}, {
		name:      "convert",
		before:    "echo 'services: {web: {image: busybox}}' >compose.yaml",
		command:   "clusterctl convert compose.yaml -o converted",
		check:     "grep -r busybox converted",
		committed: true,
	}, {
		name:      "the first fill of a subpath",
		command:   "nsrun run --rm --mount type=volume,source=parts,target=/etc,subpath=etc busybox true",
		check:     "grep root $V/parts/etc/passwd",
		committed: true,
	}, {
		name:      "the first fill of a volume",
		before:    `box site "$idle" Volume=site:/etc`,
		command:   "clusterctl start site.container",
		check:     "grep root $V/site/passwd",
		committed: true,
	}, {
		name:    "a job in a container",
		before:  `box keygen 'Exec=sh -c "echo 42 >/data/key"' Volume=keys:/data [Service] Type=oneshot`,
		command: "clusterctl start keygen.container",
		check:   "grep 42 $V/keys/key",
	}, {
		name:    "a job on the machine",
		before:  `printf '%s\n' [Service] Type=oneshot StateDirectory=sums 'ExecStart=/bin/sh -c "echo 42 >/var/lib/sums/sum"' >sums.service`,
		command: "clusterctl start sums.service",
		check:   "grep 42 /var/lib/sums/sum",
	}, {
		name:    "cp into a unit",
		before:  `box files "$idle" Volume=files:/srv/data; clusterctl start files.container; mkdir -p srv/data; echo 42 >srv/data/sum`,
		command: "clusterctl cp srv files:/",
		check:   "grep 42 $V/files/sum",
	}, {
		name:    "cp out of a unit",
		before:  `box source "$idle"; clusterctl start source.container`,
		command: "clusterctl cp source:/etc/passwd copied",
		check:   "grep root copied",
	}, {
		name:    "volume import",
		before:  "echo 41 >sum; tar -c sum | clusterctl volume import imported --machine m1; echo 42 >sum",
		command: "tar -c sum | clusterctl volume import imported --replace",
		check:   "grep 42 $V/imported/sum; ! ls -d $V/.importing.*",
	}, {
		name:   "an interrupted volume import",
		before: "mkdir -p $V/.importing.1/data",
		check:  "! ls -d $V/.importing.*",
	}, {
		name:    "volume export",
		before:  "echo 42 >sum; tar -c sum | clusterctl volume import exported --machine m1",
		command: "clusterctl volume export exported e.tar",
		check:   "tar -xOf e.tar sum | grep 42",
	}, {
		name:    "backup",
		before:  "ssh-keygen -q -t ed25519 -N '' -f key",
		command: "clusterctl backup --to-key key.pub monday",
		check:   "clusterctl backup --check --key key monday",
	}, {
		name:    "the first fill of a pooled volume",
		before:  `box pooled "$idle" Volume=pooled:/etc [X-Cluster] Copies=1`,
		command: "clusterctl start pooled.container; echo 1 >$V/pooled/log; sync $V/pooled/log",
		check:   "grep root $V/pooled/passwd",
	}, {
		name:    "volume snapshot and restore",
		before:  `box notes "$idle" Volume=notes:/data [X-Cluster] Copies=1; clusterctl start notes.container; echo 42 >$V/notes/sum`,
		command: "clusterctl volume snapshot notes; echo 0 >$V/notes/sum; clusterctl volume restore notes --at now --stop",
		check:   "grep 42 $V/notes/sum",
	}, {
		name:    "volume snapshot --delete",
		before:  `box drafts "$idle" Volume=drafts:/data [X-Cluster] Copies=1; clusterctl start drafts.container; clusterctl volume snapshot drafts | cut -d' ' -f2 >taken`,
		command: "clusterctl volume snapshot drafts --delete $(cat taken)",
		check:   "clusterctl volume snapshots drafts >listed; ! grep -Ff taken listed",
	}, {
		name:    "volume rm of a pooled volume",
		before:  `box spent "$idle" Volume=spent:/data [X-Cluster] Copies=1; clusterctl start spent.container; clusterctl destroy spent`,
		command: "clusterctl volume rm spent --yes",
		check:   "mountpoint $V/../pool; test ! -e $V/../pool/spent; test ! -L $V/spent",
	},
}

// TestWhatIsDoneSurvivesAPowerCut cuts the power after each command, since the sync of a later
// command would hide a missing one.
//
//test:promise durability
func TestWhatIsDoneSurvivesAPowerCut(t *testing.T) {
	needs.Program(t, "ssh-keygen", "openssh-client")
	cluster.TakeTurn(t)
	t.Run("ext4", func(t *testing.T) { cutAfterEach(t, lab.Kind{DiskBytes: 4 << 30}, durableWrites...) })
	// Unlike ext4, XFS does not write a file out when it is renamed over another.
	t.Run("XFS", func(t *testing.T) { cutAfterEach(t, lab.Kind{Profile: lab.Firewalld}, volumeRecord) })
}

func cutAfterEach(t *testing.T, kind lab.Kind, writes ...durableWrite) {
	l := cluster.Boot(t, lab.Options{Name: "durable", Machines: 1, Machine: kind}).Lab
	for _, w := range writes {
		t.Run(w.name, func(t *testing.T) {
			c := cluster.New(t, l)
			if len(c.Running()) == 0 { // an earlier row has failed
				c.PowerOn("m1")
			}
			if strings.Contains(w.before+w.command, "clusterctl") {
				c.AwaitRejoined()
			}
			c.Must("m1", "sh", "-ec", durablePrelude+w.before+"\nfor fs in $V/../pool /var; do test ! -d $fs || sync -f $fs; done\n"+w.command)
			c.CutPowerAfter("m1", w.committed)
			c.PowerOn("m1")
			c.Eventually(w.check, time.Minute, func() (string, bool) {
				out, code := c.On("m1", "sh", "-ec", durablePrelude+w.check)
				return out, code == 0
			})
		})
	}
}

// TestMoveEndsAfterItsCopy interrupts moves between the copy and the removal of the source.
func TestMoveEndsAfterItsCopy(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, cluster.Servers(lab.Options{Name: "moveends", Machines: 2}))
	const sum = "/var/lib/nsrun/volumes/sums/sum"
	interrupt := func(from, to, meanwhile string) {
		c.Must(from, "nsrun", "run", "--name=obstacle", "--volume=sums:/data", "busybox", "true")
		c.Refused(1, []string{"obstacle"}, "volume", "move", "sums", to, "--stop")
		c.Ctl("exec", "sums", "grep", "42", "/data/sum")
		c.Must(from, "sh", "-c", meanwhile)
		c.Eventually("the cluster has dealt with the old copy", cluster.Soon, func() (string, bool) {
			seen := c.Ctl("volume", "operations")
			return seen, !strings.Contains(seen, "obstacle")
		})
	}
	c.Ctl("start", c.File("sums.container", storage.IdleBox+"Volume=sums:/data\n[X-Cluster]\nPrefer=hostname=m1\n"))
	c.Must("m1", "sh", "-c", "echo 42 >"+sum)
	interrupt("m1", "m2", "nsrun rm obstacle")
	c.Must("m1", "test", "!", "-e", sum)

	interrupt("m2", "m1", "echo 43 >"+sum)
	c.Must("m2", "grep", "43", sum)
	c.Refused(2, []string{"several machines"}, "volume", "rm", "sums")
}

// TestMoveEndsWhenItsVolumeLeavesAgain has a unit whose start never ends on the target. A second
// move stands in for the failover after that machine's death.
func TestMoveEndsWhenItsVolumeLeavesAgain(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "moveleaves", Machines: 2})
	const hangs = "[Service]\nExecStartPre=/bin/sh -c 'test %H = m1 || { touch /run/hangs; exec sleep infinity; }'\n"
	c.Ctl("start", c.File("sums.container", hangs+storage.IdleBox+"Volume=sums:/data\n[X-Cluster]\nPrefer=hostname=m1\nCopies=1\n"))
	first := make(chan cluster.Result, 1)
	go func() { first <- c.Try("volume", "move", "sums", "m2", "--timeout", "1m") }()
	c.Eventually("the unit is starting on m2", cluster.CopyFailover, func() (string, bool) {
		out, code := c.On("m2", "ls", "/run/hangs")
		return out, code == 0
	})
	c.Ctl("volume", "move", "sums", "m1")
	if r := <-first; r.Code == 0 || r.Code == 124 {
		t.Errorf("want the first move to fail before its timeout; got %v", r)
	}
}
