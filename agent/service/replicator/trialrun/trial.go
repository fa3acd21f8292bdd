package trialrun

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/agent/systemd"
	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/agent/volume/replica"
	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/volume/isolate"
)

// Trial is a unit that is ready to be started a second time. The caller must close it.
type Trial struct {
	Unit unit.Name
	// Volumes has the volume for each name or directory that the unit mounts.
	Volumes map[string]string

	store     *store.Dir
	twin      *systemd.Twin
	container *isolate.Container // nil for a plain service
	plain     *systemd.Plain     // nil for a container
}

// Find returns the first of the units, by name, that uses a volume and can be tested.
func Find(ctx context.Context, dir *store.Dir, units []unit.Name, volume string) (*Trial, error) {
	var refused error
	for _, name := range slices.Compact(slices.Sorted(slices.Values(units))) {
		twin, err := systemd.NewTwin(ctx, name)
		if err != nil {
			return nil, err
		}
		t := &Trial{Unit: name, Volumes: map[string]string{}, store: dir, twin: twin}
		mounts, err := t.readUnit(ctx, volume)
		if mounts && err == nil {
			return t, nil
		}
		twin.Close()
		if err != nil {
			refused = errors.Join(refused, fmt.Errorf("%s: %w", name, err))
		}
	}
	return nil, cmp.Or(refused, errors.New("no unit that is loaded here runs a program with the volume; load or start its unit"))
}

// readUnit fills in the trial from its unit, and says whether the unit uses a volume.
func (t *Trial) readUnit(ctx context.Context, volume string) (mounts bool, err error) {
	if len(t.twin.Command) == 0 || unit.MakesVolume(t.Unit) {
		return false, nil
	}
	t.container, err = isolate.Read(t.twin.Command)
	if _, isState := unit.StateDirectoryOf(volume); err != nil && isState {
		return t.readPlainService(ctx, volume)
	}
	if err != nil {
		return false, fmt.Errorf("its backup can't be tested: %w", err)
	}
	for _, written := range t.container.Volumes() {
		t.Volumes[written], _ = t.store.Volumes().Find(written) // one that is missing has no backup
		mounts = mounts || t.Volumes[written] == volume
	}
	if !mounts || strings.Contains(t.container.Image(), "$") {
		return mounts, nil
	}
	images, err := image.Open(t.store.Images())
	if err != nil {
		return true, err
	}
	ref, err := images.Aliased(t.container.Image())
	if err != nil {
		return true, err
	}
	img, err := images.Find(ref)
	if err == nil && !t.container.HasHealthCommand() && !img.Config.Healthcheck.Exists() {
		err = errors.New("it has no health check; give it HealthCmd=")
	}
	return true, err
}

// IsPlain says that the unit has no container, and so no health check.
func (t *Trial) IsPlain() bool { return t.plain != nil }

// Start runs the instance as name.service, and returns why it has not passed; empty: it has. restored has
// the directories for some keys of Volumes. A plain service gets its others as empty ones below scratch.
// [Trial.Stop] must follow, also after an error.
func (t *Trial) Start(
	ctx context.Context, name, scratch string, restored map[string]string, timeout time.Duration,
) (failure string, _ error) {
	if t.IsPlain() {
		switch err := t.runPlain(ctx, name+".service", scratch, restored, timeout); {
		case errors.Is(err, systemd.ErrJobFailed):
			return "the service did not start", nil
		case errors.Is(err, errEndedEarly):
			return fmt.Sprint("the service ended within ", plainSettle), nil
		case errors.Is(err, context.DeadlineExceeded):
			return fmt.Sprint("the service was not ready in ", timeout), nil
		default:
			return "", err
		}
	}
	sockets := func(source string) []string { return socketsBelow(ctx, source) }
	start, remove := t.container.Commands(name, restored, sockets)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch err := t.twin.Start(ctx, name+".service", replica.Unit, start, remove); {
	case errors.Is(err, systemd.ErrJobFailed):
		return "the container ended before it was healthy", nil
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Sprintf("the container was not healthy in %v: %s", timeout, t.lastHealth(name)), nil
	default:
		return "", err
	}
}

// Stop ends the instance that was started under a name.
func (t *Trial) Stop(ctx context.Context, name string) error {
	return t.twin.Stop(ctx, name+".service")
}

// Close releases the connection to systemd.
func (t *Trial) Close() { t.twin.Close() }

func (t *Trial) lastHealth(container string) string {
	if c, err := t.store.Read(container); err == nil {
		if h, err := t.store.Health().Read(c); err == nil {
			return cmp.Or(h.Why(), "its health check has not passed")
		}
	}
	return "it has not started"
}

// LastOutput returns the last lines that the instance of a name has logged since a time. It ignores
// errors, because the lines only add to a failure that is reported anyway.
func LastOutput(ctx context.Context, name string, since time.Time) string {
	var text strings.Builder
	seconds := strconv.FormatFloat(float64(since.UnixMicro())/1e6, 'f', 6, 64)
	_, _ = tools.Run(ctx, new(strings.Builder), "journalctl", "--sync")
	_, _ = tools.Run(ctx, &text, "journalctl", "--quiet", "--output=cat", "--lines=10",
		"--since=@"+seconds, "_SYSTEMD_UNIT="+name+".service")
	return fmt.Sprintf("%.4000s", text.String())
}
