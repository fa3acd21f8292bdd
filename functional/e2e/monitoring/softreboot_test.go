package monitoring

import (
	"strings"

	"github.com/clusterd/clusterd/functional/harness/cluster"
)

// softRebooter stands in front of systemctl, and makes its reboot a soft one, as /run/nextroot
// does. A systemd before 254 has none: there all that depends on sysinit.target is stopped, and
// started anew.
const softRebooter = `#!/bin/sh
[ "$*" = reboot ] || exec /usr/bin/systemctl "$@"
/usr/bin/systemctl -q cat soft-reboot.target >/dev/null 2>&1 && exec /usr/bin/systemctl soft-reboot
exec systemd-run -q -p DefaultDependencies=no sh -c 'systemctl stop sysinit.target $(systemctl show -P RequiredBy sysinit.target); systemctl start default.target'
`

// keepMounts lets the lab's directories stay in a soft reboot: nothing would mount them again.
const keepMounts = `for dir in /var /srv /run/clusterd /run/clusterd/units; do
	printf '[Unit]\nDefaultDependencies=no\n[Mount]\nWhat=lab\nWhere=%s\n' $dir >/run/systemd/system/$(systemd-escape -p --suffix=mount $dir)
done
systemctl daemon-reload`

// softRebootIsAReboot: units that stay on a machine start again, and finished jobs don't.
func softRebootIsAReboot(c *cluster.Cluster) {
	const noted, onM3 = "/srv/ops-soft", "[X-Cluster]\nMachineMetadata=hostname=m3\n"
	c.Must("m3", "sh", "-c", keepMounts)
	c.Pipe("m3", []byte(softRebooter), "install /dev/stdin /usr/local/bin/systemctl")
	defer c.Must("m3", "rm", "/usr/local/bin/systemctl")
	c.Ctl("start",
		c.File("ops-stays.service", cluster.Sleeper(onM3)),
		c.File("ops-fenced.service", cluster.Sleeper(onM3+"Fencing=lease\n")),
		c.File("ops-done.service", "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo ran >>"+noted+"'\n"+onM3))
	running := func() string { return c.Identity("m3", "ops-stays.service") + c.Identity("m3", "ops-fenced.service") }
	boot := func() string { return c.Must("m3", "cat", "/run/clusterd/boot") }
	before, first := running(), boot()

	c.Must("m3", "sh", "-c", "systemctl daemon-reexec && systemctl restart clusterd")
	if now := boot(); now != first || running() != before {
		c.Errorf("daemon-reexec and a restart of clusterd count as a reboot: %s, and before %s", now, first)
	}
	c.AwaitAlive()

	c.Ctl("machine", "reboot", "--yes", "m3")
	c.BecomeActive("ops-stays.service", "ops-fenced.service")
	if now := boot(); !strings.Contains(now, `"reboots":1`) || running() == before {
		c.Errorf("there was no soft reboot: %s", now)
	}
	cluster.Ran(c, "after a soft reboot", noted, 1)
}
