package systemd

import (
	"context"

	"github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/unit"
)

// joinStart is enqueue for a start that is already under way. StartUnit would also join it,
// but would run a oneshot service a second time if that has just ended.
func (b *bus) joinStart(ctx context.Context, u unit.Name, mode string) (<-chan string, error) {
	done, err := b.watchJob(func() (dbus.ObjectPath, error) {
		var job struct {
			ID   uint32
			Path dbus.ObjectPath
		}
		if err := b.property(ctx, unitPath(u), unitIface, "Job", &job); err != nil || job.ID == 0 {
			return "", err
		}
		return job.Path, nil
	})
	if done != nil || err != nil {
		return done, err
	}
	var active string
	if err := b.property(ctx, unitPath(u), unitIface, "ActiveState", &active); err != nil {
		return nil, err
	}
	result := make(chan string, 1)
	switch active {
	case "activating": // it waits for Restart=, and has no job meanwhile
		return b.enqueue(ctx, "StartUnit", string(u), mode)
	case "failed":
		result <- "failed"
	default:
		result <- "done"
	}
	return result, nil
}
