package upgradecmd

import (
	"context"
	_ "embed"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshhost"
)

// host is a machine on which the user is logged in.
type host interface {
	services(ctx context.Context) (services, error)
	// readRegistry succeeds if the machine's own member of etcd has caught up with the others.
	readRegistry(ctx context.Context) error
	upload(ctx context.Context, p sshhost.Package) error
	// install returns the warnings of the package's scripts.
	install(ctx context.Context, p sshhost.Package) ([]string, error)
}

// services is how clusterd and the per-machine services run on a machine.
type services struct {
	version   string   // of the installed programs, which may not run yet
	program   string   // the path that clusterd.service starts
	state     string   // of clusterd.service
	run       string   // changes with each start of clusterd.service
	forbidden bool     // policy-rc.d lets no package restart it
	failed    []string // services that have failed, or keep restarting
	outdated  []string // services whose program has been replaced since their start
}

//go:embed services.sh
var servicesScript string

type sshHost struct{ sshhost.Runner }

func (h sshHost) services(ctx context.Context) (s services, _ error) {
	out, err := h.Run(ctx, servicesScript, nil)
	for line := range strings.Lines(out) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), " "); key {
		case "clusterd":
			s.version = value
		case "program":
			s.program = value
		case "state":
			s.state = value
		case "run":
			s.run = value
		case "forbidden":
			s.forbidden = true
		case "failed":
			s.failed = append(s.failed, value)
		case "outdated":
			s.outdated = append(s.outdated, value)
		}
	}
	return s, err
}

// An answer from a stale copy has the exit code 7.
func (h sshHost) readRegistry(ctx context.Context) error {
	_, err := h.Run(ctx, `socket=/run/clusterd/clusterd.sock
[ ! -S $socket ] || export CLUSTERCTL_ENDPOINT=unix://$socket
/usr/bin/clusterctl list-machines --fields hostname >/dev/null`, nil)
	return err
}

func (h sshHost) upload(ctx context.Context, p sshhost.Package) error {
	return sshhost.Upload(ctx, h, p)
}

func (h sshHost) install(ctx context.Context, p sshhost.Package) ([]string, error) {
	notes, err := sshhost.InstallNoting(ctx, h, p)
	if err != nil {
		return notes, err
	}
	// The package restarts only what runs, but it may be the fix for a clusterd that has failed.
	_, err = h.Run(ctx, "if systemctl --quiet is-failed clusterd.service; then systemctl --no-block start clusterd.service; fi", nil)
	return notes, err
}
