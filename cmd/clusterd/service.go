package main

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/machine/fence"
	"github.com/clusterd/clusterd/agent/machine/reach/pathtest"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/catalog"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/node"
)

// serviceCommand is for the package's scripts, doctor and systemd.
func serviceCommand(stdout, stderr io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "service {list | run NAME}", Short: "list the per-machine services, or run one of them", Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			list := len(args) == 1 && args[0] == "list"
			for _, s := range catalog.All() {
				if list {
					fmt.Fprintln(stdout, s)
				} else if s.Run != nil && slices.Equal(args, []string{"run", s.Name}) {
					return s.Run(cmd.Context(), stderr)
				}
			}
			if list {
				return nil
			}
			return usageError{fmt.Errorf("service %s: no such command or service; see clusterd service list", strings.Join(args, " "))}
		},
	}
}

// pathsCommand is what the daemon runs in a service, with the privileges that it lacks.
func pathsCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "paths VERB", Short: "measure network paths for the daemon", Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return pathtest.Serve(cmd.Context(), strings.Join(args, " "), os.Stdin, stdout)
		},
	}
}

// announceCommand is what the daemon runs in a service, which may change addresses.
func announceCommand() *cobra.Command {
	return &cobra.Command{
		Use: node.AnnounceVerb + " [ADDRESS]", Short: "set the announced address for the daemon", Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error { return node.ServeAnnounce(strings.Join(args, " ")) },
	}
}

// mountStateCommand is the process of the services that put volumes in the place of state directories.
func mountStateCommand(stderr io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: node.MountStateVerb + " VERB VOLUME", Short: "attach or detach a state directory", Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error { return node.ServeMountState(args, stderr) },
	}
}

// freezeCommand is the process of the service to which units with replicated volumes are bound.
func freezeCommand(stderr io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: fence.FreezeVerb + " DIRECTORY LEASE", Short: "freeze units whose volumes have no lease", Hidden: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				if lease, err := time.ParseDuration(args[1]); err == nil {
					ctx, stop := fence.ShieldProcess(cmd.Context())
					defer stop()
					return fence.RunFreezer(ctx, args[0], lease, slog.New(slog.NewTextHandler(stderr, nil)))
				}
			}
			return usageError{fmt.Errorf("%s: it takes a directory and a duration, and only %s runs it", fence.FreezeVerb, fence.VolumesService)}
		},
	}
}

// backupJobCommand is what the leader runs in a service, which can write to the repository.
func backupJobCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: node.BackupVerb, Short: "make a scheduled backup for the daemon", Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return node.ServeBackup(cmd.Context(), os.Stdin, stdout) },
	}
}

// ensureServices installs the services that clusterd hosts, if systemd has started it. The
// daemon runs without them, too.
func ensureServices(stderr io.Writer) {
	for _, s := range catalog.All() {
		if s.Run == nil || s.OnDemand || os.Getenv("NOTIFY_SOCKET") == "" {
			continue
		}
		if err := s.Ensure(service.Options{}); err != nil {
			fmt.Fprintf(stderr, "clusterd: warning: install %s: %v\n", s.ServiceName(), err)
		}
	}
}
