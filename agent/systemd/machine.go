package systemd

import (
	"context"
	"encoding/hex"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/agent/systemd/tools"
)

// Reboot has the machine reboot, as systemctl reboot does, unless a program holds an
// inhibitor lock against that. Somebody who is logged in holds none: with
// --check-inhibitors=yes, systemctl would wait for the operator who ordered the reboot, too.
func (d *Driver) Reboot(ctx context.Context) error {
	locks, err := inhibitors(ctx)
	if err != nil {
		return fmt.Errorf("reboot: %w", err)
	}
	for _, l := range locks {
		// systemd-logind itself waits for those of mode delay.
		if strings.HasPrefix(l.Mode, "block") && slices.Contains(strings.Split(l.What, ":"), "shutdown") {
			return fmt.Errorf("%s (pid %d) holds an inhibitor lock: %s", l.Who, l.PID, l.Why)
		}
	}
	var said strings.Builder
	if _, err := tools.Run(ctx, &said, "systemctl", "reboot"); err != nil {
		return fmt.Errorf("reboot: %w: %s", err, strings.TrimSpace(said.String()))
	}
	return nil
}

// inhibitor is a lock as systemd-logind lists it.
type inhibitor struct {
	What, Who, Why, Mode string
	UID, PID             uint32
}

// logindMax is how long systemd-logind may take to answer; it may have to start first.
const logindMax = 20 * time.Second

// inhibitors are the locks that programs hold. A machine without a system bus or without
// systemd-logind has none; one whose systemd-logind is silent may have some.
func inhibitors(ctx context.Context) ([]inhibitor, error) {
	ctx, cancel := context.WithTimeout(ctx, logindMax)
	defer cancel()
	var locks []inhibitor
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx), dbus.WithAuth(dbus.AuthExternal(strconv.Itoa(os.Getuid()))))
	if err == nil {
		defer conn.Close()
		err = conn.Object("org.freedesktop.login1", "/org/freedesktop/login1").
			CallWithContext(ctx, "org.freedesktop.login1.Manager.ListInhibitors", 0).Store(&locks)
	}
	if err != nil && ctx.Err() != nil {
		return nil, fmt.Errorf("ask systemd-logind for inhibitor locks: %w", ctx.Err())
	}
	return locks, nil
}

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

// Stopping says whether the machine is going down.
func (d *Driver) Stopping(ctx context.Context) bool {
	b, err := d.connected(ctx)
	if err != nil {
		return false
	}
	var state string
	err = b.property(ctx, managerPath, managerIface, "SystemState", &state)
	return err == nil && state == "stopping"
}

// Version is systemd's version, as systemd reports it.
func (d *Driver) Version(ctx context.Context) (string, error) {
	b, err := d.connected(ctx)
	if err != nil {
		return "", err
	}
	if version := b.version.Load(); version != nil && b.private {
		return *version, nil
	}
	var version string
	if err := b.property(ctx, managerPath, managerIface, "Version", &version); err != nil {
		return "", err
	}
	b.version.Store(&version)
	return version, nil
}
