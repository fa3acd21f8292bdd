package systemd

import (
	"bytes"
	"context"
	"strings"

	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit"
)

// mayBeDeaf says whether a service was stopped while it was still starting. systemd
// runs no ExecStop= then, and sends TERM only, which the kernel keeps from a container's
// first process that doesn't handle it: systemd would wait for all of TimeoutStopSec=.
func mayBeDeaf(before, now string) bool {
	return now == "stop-sigterm" && (before == "start" || before == "start-post")
}

// endDeaf ends those of a unit's containers that are deaf to TERM. A separate unit does
// that, because clusterd's own unit lacks the rights.
func (d *Driver) endDeaf(u unit.Name) {
	ctx, cancel := context.WithTimeout(context.Background(), answerMax)
	defer cancel()
	var said bytes.Buffer
	if _, err := tools.Run(ctx, &said, "systemd-run", "--quiet", "--collect", "--wait", "--pipe", "--service-type=exec",
		"--description=Stop of "+strings.ReplaceAll(string(u), "%", "%%"), "--", d.nsrun, "stop", "--deaf", "--unit", string(u)); err != nil {
		d.log.Debug("container not ended", "unit", u, "reason", err, "said", said.String())
	}
}
