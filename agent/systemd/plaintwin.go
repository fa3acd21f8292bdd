package systemd

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/godbus/dbus/v5"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/systemd/verbatim"
)

// Plain is the twin of a service without a container. Nothing but systemd's sandbox keeps it from the
// original's data, so it has no network, sees no other process, and writes only to directories of its own.
type Plain struct {
	*Twin
	// Directories are those that systemd makes for the original, such as its StateDirectory=.
	Directories []string
	// IsJob says that the twin's start ends only when its program does.
	IsJob bool

	kind string // as in Type=
}

// Replacement is a directory that a twin gets in place of one of the original's.
type Replacement struct {
	Source, Target string
	OwnerID        uint32 // of Source, whose files the twin's user gets
}

type bind struct {
	Source, Target string
	IgnoreMissing  bool
	Flags          uint64
}

// AsPlain reads the further settings that a service needs outside a container.
func (t *Twin) AsPlain(ctx context.Context) (*Plain, error) {
	p := &Plain{Twin: t}
	read := func(name string, value any) error { return t.bus.property(ctx, t.original, serviceIface, name, value) }
	var readOnly, writable []bind
	var ambient uint64
	var root string
	err := errors.Join(
		read("Type", &p.kind), read("AmbientCapabilities", &ambient), read("RootDirectory", &root),
		read("BindReadOnlyPaths", &readOnly), read("BindPaths", &writable),
		inherit[string](ctx, t, t.original, "User"), inherit[string](ctx, t, t.original, "Group"),
		inherit[[]string](ctx, t, t.original, "SupplementaryGroups"), inherit[bool](ctx, t, t.original, "DynamicUser"),
		inherit[uint32](ctx, t, t.original, "UMask"),
	)
	if root != "" {
		return nil, errors.New("it has RootDirectory=, which a check can't repeat")
	}
	var variables []string
	for _, kind := range []struct{ name, root string }{
		{"State", "/var/lib"}, {"Cache", "/var/cache"}, {"Logs", "/var/log"},
		{"Runtime", "/run"}, {"Configuration", "/etc"},
	} {
		var dirs []string
		err = errors.Join(err, read(kind.name+"Directory", &dirs))
		for i, dir := range dirs {
			dirs[i] = path.Join(kind.root, dir)
		}
		if len(dirs) > 0 {
			variables = append(variables, strings.ToUpper(kind.name)+"_DIRECTORY="+strings.Join(dirs, ":"))
		}
		if kind.root != "/etc" {
			p.Directories = append(p.Directories, dirs...)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read its settings: %w", err)
	}
	p.IsJob = p.kind == "oneshot"
	t.addAll("Environment", variables)
	t.addAll("BindReadOnlyPaths", append(readOnly, writable...))
	t.set("AmbientCapabilities", ambient|1<<unix.CAP_SYS_ADMIN|1<<unix.CAP_SETPCAP) // see inOwnProcessTable
	return p, nil
}

// addAll adds to a property that is a list. An empty list would reset it.
func (t *Twin) addAll[T any](name string, values []T) {
	if len(values) > 0 {
		t.set(name, values)
	}
}

func (t *Twin) set[T any](name string, value T) {
	t.properties = append(t.properties, property{name, dbus.MakeVariant(value)})
}

// Start runs the original's program as the service name, and returns once that is ready, as Type= defines
// it. hidden are the sockets that lead to live services. The twin is killed when owner stops.
func (p *Plain) Start(ctx context.Context, name, owner string, replaced []Replacement, hidden []string) error {
	type flagged struct {
		Path        string
		Argv, Flags []string
	}
	// systemd gives a runtime directory to the service's user, who may be a dynamic one.
	reference := strings.TrimSuffix(name, ".service")
	var chowns []flagged
	var binds []bind
	temporary := []struct{ Path, Options string }{{"/dev/shm", "mode=1777"}}
	for _, r := range replaced {
		from := fmt.Sprint("--from=+", r.OwnerID)
		argv := verbatim.Command("chown", "-hR", from, "--reference=/run/"+reference, r.Source)
		chowns = append(chowns, flagged{argv[0], argv, []string{"privileged"}})
		binds = append(binds, bind{Source: r.Source, Target: r.Target})
		if parent, _, isPrivate := strings.Cut(r.Target, "/private/"); isPrivate { // only root may enter the real one
			temporary = append(temporary, struct{ Path, Options string }{parent + "/private", "mode=755"})
		}
	}
	var inaccessible []string
	for _, socket := range hidden {
		inaccessible = append(inaccessible, "-"+socket)
	}
	start := inOwnProcessTable(verbatim.WithVariables(slices.Concat([]string{p.program}, p.Command[1:])))
	p.set("Type", p.startType())
	p.set("NotifyAccess", "all")
	p.addAll("ExecStartPreEx", chowns)
	p.set("ExecStart", []command{{start[0], start, false}})
	p.set("RuntimeDirectory", []string{reference})
	p.addAll("BindPaths", binds)
	p.set("TemporaryFileSystem", slices.Compact(temporary))
	p.addAll("InaccessiblePaths", inaccessible)
	p.set("ProtectSystem", "strict")
	p.set("ProtectHome", "read-only")
	for _, sandbox := range []string{
		"PrivateNetwork", "PrivateIPC", "PrivateTmp", "PrivateDevices", "ProtectKernelTunables", "ProtectControlGroups",
	} {
		p.set(sandbox, true)
	}
	return p.start(ctx, name, owner)
}

// inOwnProcessTable runs a command in a PID namespace, for which systemd has no setting before 257. The
// backup may have the original's PID file, and the twin must neither find that process nor signal it.
// The command loses the capabilities that this takes, and with them the means to leave its sandbox.
// The shell outlasts a program that forks.
func inOwnProcessTable(argv []string) []string {
	return verbatim.Command(slices.Concat(
		strings.Fields("unshare --pid --fork --kill-child --mount-proc"),
		strings.Fields("setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin,-setpcap"),
		[]string{"sh", "-c", `"$@" && while kill -s 0 -- -1 2>/dev/null; do sleep 1; done`, "sh"}, argv)...)
}

func (p *Plain) startType() string {
	switch p.kind {
	case "oneshot":
		return p.kind
	case "notify", "notify-reload":
		return "notify"
	}
	return "exec"
}

// IsRunning reports whether the service that Start has begun is still active.
func (p *Plain) IsRunning(ctx context.Context, name string) bool {
	var unit dbus.ObjectPath
	var state string
	err := p.bus.call(ctx, "GetUnit", name).Store(&unit) // one that has ended is collected
	return err == nil && p.bus.property(ctx, unit, unitIface, "ActiveState", &state) == nil && state == "active"
}
