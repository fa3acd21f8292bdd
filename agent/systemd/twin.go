package systemd

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"syscall"

	"github.com/godbus/dbus/v5"

	"github.com/clusterd/clusterd/agent/systemd/verbatim"
	"github.com/clusterd/clusterd/unit"
)

// Twin is a transient service with the environment, credentials and memory limit of a loaded one.
type Twin struct {
	Command []string // the loaded service's ExecStart=, with its variables as they are written

	bus        *bus
	original   dbus.ObjectPath
	program    string // the path of Command's
	properties []property
}

type property struct {
	Name  string
	Value dbus.Variant
}

type command struct {
	Path          string
	Argv          []string
	IgnoreFailure bool
}

// ErrJobFailed says of a start that the twin ended before it was ready.
var ErrJobFailed = errors.New("systemd's job failed")

// NewTwin reads a service's settings. Close must follow.
func NewTwin(ctx context.Context, of unit.Name) (_ *Twin, err error) {
	t := &Twin{}
	if t.bus, err = dial(ctx); err != nil {
		return nil, err
	}
	var path dbus.ObjectPath
	var starts []struct {
		Path          string
		Argv          []string
		IgnoreFailure bool
		// systemd's D-Bus type also has the times and the result of the last run.
		Start, StartMonotonic, Exit, ExitMonotonic uint64
		PID                                        uint32
		Code, Status                               int32
	}
	type file struct {
		Path     string
		Optional bool
	}
	type loaded struct{ ID, Path string }
	type literal struct {
		ID    string
		Value []byte
	}
	if err = t.bus.call(ctx, "LoadUnit", string(of)).Store(&path); err == nil {
		err = errors.Join(t.bus.property(ctx, path, serviceIface, "ExecStart", &starts),
			inherit[[]string](ctx, t, path, "Environment"), inherit[[]file](ctx, t, path, "EnvironmentFiles"),
			inherit[[]loaded](ctx, t, path, "LoadCredential"), inherit[[]literal](ctx, t, path, "SetCredential"),
			inherit[string](ctx, t, path, "WorkingDirectory"), inherit[uint64](ctx, t, path, "MemoryMax"), inherit[uint64](ctx, t, path, "LimitNOFILE"), inherit[uint64](ctx, t, path, "LimitNOFILESoft"))
	}
	if err != nil {
		t.Close()
		return nil, fmt.Errorf("read %s: %w", of, err)
	}
	if len(starts) > 0 {
		t.Command = starts[0].Argv
		t.program = starts[0].Path
	}
	t.original = path
	return t, nil
}

func inherit[T any](ctx context.Context, t *Twin, path dbus.ObjectPath, name string) error {
	var value T
	err := t.bus.property(ctx, path, serviceIface, name, &value)
	if v := dbus.MakeVariant(value); v.Value() != "" { // systemd refuses the empty directory that it reports
		t.properties = append(t.properties, property{name, v})
	}
	return err
}

// Close ends the connection to systemd.
func (t *Twin) Close() { _ = t.bus.conn.Close() } // nothing is written at that point

// Start runs a command as the service name, and returns once it has said that it is ready. The
// twin yields to other units, is killed when owner stops, and runs cleanUp at its end.
func (t *Twin) Start(ctx context.Context, name, owner string, start, cleanUp []string) error {
	start = verbatim.WithVariables(start)
	cleanUp = verbatim.Command(cleanUp...)
	return t.start(ctx, name, owner,
		property{"Type", dbus.MakeVariant("notify")},
		property{"ExecStart", dbus.MakeVariant([]command{{start[0], start, false}})},
		property{"ExecStopPost", dbus.MakeVariant([]command{{cleanUp[0], cleanUp, true}})},
	)
}

func (t *Twin) start(ctx context.Context, name, owner string, own ...property) error {
	return t.await(ctx, "StartTransientUnit", name, "fail", append(slices.Concat(t.properties, own),
		property{"TimeoutStartUSec", dbus.MakeVariant(uint64(math.MaxUint64))},
		property{"KillSignal", dbus.MakeVariant(int32(syscall.SIGKILL))},
		property{"BindsTo", dbus.MakeVariant([]string{owner})},
		property{"CollectMode", dbus.MakeVariant("inactive-or-failed")},
		property{"Nice", dbus.MakeVariant(int32(10))},
		property{"OOMScoreAdjust", dbus.MakeVariant(int32(500))},
	), []struct {
		Name       string
		Properties []property
	}{})
}

// Stop returns once the twin has ended.
func (t *Twin) Stop(ctx context.Context, name string) error {
	err := t.await(ctx, "StopUnit", name, "replace")
	if gone := (dbus.Error{}); errors.As(err, &gone) && gone.Name == "org.freedesktop.systemd1.NoSuchUnit" || err == nil {
		return nil
	}
	return fmt.Errorf("stop %s: %w", name, err)
}

// await makes a job, and waits for its result.
func (t *Twin) await(ctx context.Context, method string, args ...any) error {
	var job dbus.ObjectPath
	if err := t.bus.call(ctx, method, args...).Store(&job); err != nil {
		return err
	}
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case s, open := <-t.bus.signals:
			switch {
			case !open:
				return errDisconnected
			case s.Name != managerIface+".JobRemoved" || len(s.Body) != 4 || s.Body[1] != job:
			case s.Body[3] == "done":
				return nil
			default:
				return ErrJobFailed
			}
		}
	}
}
