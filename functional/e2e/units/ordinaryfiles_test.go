package units

import (
	"strings"
	"testing"

	"github.com/clusterd/clusterd/functional/harness/cluster"
	"github.com/clusterd/clusterd/functional/lab"
)

// limitedInShell is written like the units of fleet's users. Its container asks for more than its limit.
const limitedInShell = `[Service]
ExecStart=/bin/sh -c '\
  export ZONE=$(hostname); \
  docker run --rm --name %p_$(date +%%s) --init --memory="64m" --memory-swap=64m --cpus=0.5 -e ZONE=$ZONE busybox \
    sh -c "dd if=/dev/zero of=/dev/null bs=200M count=1; echo dd ends with \\$$?; exec sleep infinity"'
Restart=on-failure
[X-Cluster]
UpdateSettle=1
`

// generatedByPodman is what podman generate systemd --new writes.
const generatedByPodman = `[Unit]
Wants=network-online.target
RequiresMountsFor=%t/containers

[Service]
Environment=PODMAN_SYSTEMD_UNIT=%n
Restart=on-failure
TimeoutStopSec=70
ExecStartPre=/bin/rm -f %t/%n.ctr-id
ExecStart=/usr/bin/podman run \
	--cidfile=%t/%n.ctr-id \
	--cgroups=no-conmon \
	--rm \
	--sdnotify=conmon \
	--replace \
	-d \
	--init \
	--name generated busybox sleep infinity
ExecStop=/usr/bin/podman stop --ignore -t 10 --cidfile=%t/%n.ctr-id
ExecStopPost=/usr/bin/podman rm -f --ignore -t 10 --cidfile=%t/%n.ctr-id
Type=notify
NotifyAccess=all
`

// TestFilesFromElsewhereRun has units as people write them for docker, for podman and for one machine.
func TestFilesFromElsewhereRun(t *testing.T) {
	cluster.TakeTurn(t)
	c := cluster.Boot(t, lab.Options{Name: "ordinary", Machines: 2})

	t.Run("limits in a shell", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		const name = "limited.service"
		const job = "[Service]\nType=oneshot\nExecStart=/usr/bin/docker run --rm -m 64m busybox echo the job ran\n"
		c.Ctl("start", c.File(name, limitedInShell), c.File("job.service", job))
		machine := c.BecomeActive(name)[name].Hostname
		c.Says(machine, name, "dd ends with 137")
		if quota := c.Must(machine, "systemctl", "show", "-P", "CPUQuotaPerSecUSec", name); quota != "500ms" {
			t.Errorf("its quota is %s", quota)
		}
		if said := c.Ctl("journal", "job.service"); !strings.Contains(said, "the job ran") {
			t.Errorf("the job says: %s", said)
		}
		c.Ctl("destroy", name, "job.service")
		if left := c.Must(machine, "nsrun", "ps", "-aq"); left != "" {
			t.Errorf("left behind: %s", left)
		}
	})

	t.Run("podman is absent", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		const name = "container-generated.service"
		c.Everywhere("rm", "-f", "/usr/bin/podman")
		c.Ctl("start", c.File(name, generatedByPodman))
		c.Ctl("restart", name)
		machine := c.BecomeActive(name)[name].Hostname
		c.Must(machine, "nsrun", "exec", "generated", "true")
		c.Ctl("destroy", name)
		if left := c.Must(machine, "nsrun", "ps", "-aq"); left != "" {
			t.Errorf("left behind: %s", left)
		}
	})

	t.Run("the whole directory, in a sandbox", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		const name = "site@1.service"
		const site = "[Service]\nWorkingDirectory=./\nEnvironmentFile=./.env\nTemporaryFileSystem=/var:ro\n" +
			"ExecStart=./run.sh\n[X-Cluster]\nUpdateSettle=1\nInstances="
		d := programFiles{c, c.TempDir()}
		d.write("site@.service", site+"1\n", 0o644)
		d.write(".env", "TOKEN=t0p\n", 0o644)
		d.write("run.sh", "#!/bin/sh\necho $TOKEN sees $(ls -A) and $(ls /var/lib).\n"+
			"test $(stat -c %Y $0) = 0 || echo it has a time\nexec sleep infinity\n", 0o755)
		c.Ctl("apply", "--yes", "--set", "site", d.path)
		machine := c.BecomeActive(name)[name].Hostname
		c.Says(machine, name, "t0p sees run.sh and clusterd-programs.")
		c.Says(machine, name, "it has a time")
		before := c.Identity(machine, name)
		d.write("site@.service", site+"2\n", 0o644)
		if said := c.Ctl("apply", "--yes", "--set", "site", d.path); c.Identity(machine, name) != before {
			t.Errorf("a further instance has restarted the first: %s", said)
		}
	})

	t.Run("names in the place of files", func(t *testing.T) {
		c := cluster.New(t, c.Lab)
		c.Ctl("apply", "--yes", "--set", "kit", c.DirWith(map[string]string{
			"kit.pod":     "[Pod]\nPodName=kit\nNetwork=inner\n",
			"net.network": "[Network]\nNetworkName=inner\n",
			"data.volume": "[Volume]\nVolumeName=pages\nUser=7\n",
			"one.container": "[Container]\nImage=busybox\nExec=sleep infinity\nStopSignal=KILL\n" +
				"Pod=kit\nVolume=pages:/pages\n[X-Cluster]\nUpdateSettle=1\n",
		}))
		if owner := c.Ctl("exec", "one", "--", "stat", "-c", "%u", "/pages"); owner != "7\n" {
			t.Errorf("the volume belongs to %s, so its file has not made it", owner)
		}
	})

	t.Run("data in a shell", func(t *testing.T) {
		c := cluster.New(t, c.Lab).With("", "m1")
		const name = "rows.service"
		const counter = `[Service]
ExecStart=/bin/sh -c 'docker run --rm --init -v rows:/data busybox \
  sh -c "echo >>/data/runs; sync; wc -l /data/runs; exec sleep infinity"'
[X-Cluster]
Prefer=hostname=m2
`
		c.Ctl("start", c.File(name, counter))
		c.Says("m2", name, "1 /data/runs")
		c.CutPower("m2")
		c.Eventually("the unit waits for its data", cluster.Failover, func() (string, bool) {
			seen := c.Try("explain", name).Stdout
			return seen, strings.Contains(seen, "is dead") && strings.Contains(seen, "its data (rows) is on m2")
		})
		c.PowerOn("m2")
		c.BecomeActive(name)
		c.Says("m2", name, "2 /data/runs")
	})
}
