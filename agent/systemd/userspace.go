package systemd

import (
	"context"
	"encoding/hex"
)

// Userspace names the present start of the machine's user space; empty while it has not begun.
// It changes with a soft reboot, and not with daemon-reexec. It is sysinit.target's invocation,
// since systemd 254 and 255 have soft reboots, but don't count them.
func (d *Driver) Userspace(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	b, err := d.connected(ctx)
	if err != nil {
		return "", err
	}
	var id []byte
	err = b.property(ctx, unitPath("sysinit.target"), unitIface, "InvocationID", &id)
	return hex.EncodeToString(id), err
}
