package enroll

import (
	"context"
	"fmt"
)

// containerScript starts a container whose only file is nsrun, so it needs no image registry. Its
// directory is not in /tmp, which may be full or forbid programs.
const containerScript = `root=$(mktemp -d /var/cache/clusterd-trial.XXXXXX); trap 'rm -rf "$root"' EXIT
chmod 755 "$root"; cp /usr/bin/nsrun "$root"
timeout --verbose 60 /usr/bin/nsrun run --rm --network none --rootfs "$root:O" /nsrun version`

// TryContainers runs a container on each machine, after Apply. The cluster starts it in a service, as it
// does with pulls and exec: a login shell has other rights.
func (p *Plan) TryContainers(ctx context.Context, cluster Cluster, progress Progress) error {
	return runPhase(ctx, progress, p.changes, func(c *change) []step {
		return []step{{text: "try a container", run: func(ctx context.Context) error {
			_, err := cluster.Run(ctx, c.MachineID, containerScript)
			switch {
			case err == nil:
				return nil
			case c.enforcesSELinux:
				return fmt.Errorf("%w; to see whether SELinux is the cause, repeat the command after setenforce 0 there", err)
			}
			return fmt.Errorf("%w; see nsrun info there", err)
		}}}
	})
}
