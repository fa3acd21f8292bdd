package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/systemd/pipedrun"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/node"
	"github.com/clusterd/clusterd/cmd/manual"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/store/etcd"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// usageError is a wrong flag, argument or configuration: exit 2, nothing done.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func main() {
	runtime.MemProfileRate = 0 // nothing reads the profile; etcd only links the package that could
	pipedrun.Main()
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cmd := rootCommand(stdout, stderr)
	cmd.SetArgs(args)
	cmd.SetOut(stdout)
	cmd.SetErr(stderr)
	err := cmd.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		fmt.Fprintln(stderr, "clusterd: interrupted")
		return api.ExitCanceled
	}
	fmt.Fprintf(stderr, "clusterd: %v\n", err)
	return exitCode(err)
}

func exitCode(err error) int {
	var usage usageError
	switch {
	case errors.As(err, &usage):
		return api.ExitUsage
	case errors.Is(err, config.ErrNotRoot):
		return api.ExitRefused
	case api.ExitCode(err) == api.ExitFailed:
		return exitcause.Code(err)
	}
	return api.ExitCode(err)
}

// usage words the errors of cobra's own argument checks, which come untyped.
func usage(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if check(cmd, args) == nil {
			return nil
		}
		wrong := "no argument given"
		if len(args) > 0 {
			wrong = fmt.Sprintf("%q is one argument too many", args[len(args)-1])
		}
		if similar := cmd.SuggestionsFor(strings.Join(args, " ")); cmd.HasSubCommands() {
			wrong = fmt.Sprintf("no command %q", args[0])
			if len(similar) > 0 {
				return usageError{fmt.Errorf("%s; did you mean %s?", wrong, strings.Join(similar, " or "))}
			}
		}
		return usageError{fmt.Errorf("%s; usage: %s", wrong, cmd.UseLine())}
	}
}

func rootCommand(stdout, stderr io.Writer) *cobra.Command {
	var o options
	root := &cobra.Command{
		Use:   "clusterd",
		Short: "the daemon that makes this machine part of a cluster",
		Long: `clusterd makes this machine part of a cluster. Without a command it is the daemon,
which systemd starts (clusterd.service). Stopping it stops no unit.

Every setting can be given in ` + defaultConfigPath + ` (section [Clusterd], and in
drop-ins clusterd.conf.d/*.conf), in the environment (DataDir= is
CLUSTERD_DATA_DIR) and on the command line. The command line wins over the
environment, and the environment over the files. No file is needed;
clusterd example prints one with all settings.`,
		Example: `  clusterd init                    # make a cluster, on its first machine
  clusterctl token create          # there: a token that lets one machine in
  clusterd join TOKEN              # on the next machine
  systemctl enable --now clusterd
  clusterd --check-config          # the effective settings, and their sources`,
		Args:          usage(cobra.NoArgs),
		SilenceErrors: true,
		SilenceUsage:  true,
		Version:       release.Version(),
		RunE: o.configured(func(cmd *cobra.Command, c *sourced, _ []string) error {
			if o.check {
				return printConfig(c, stdout, stderr)
			}
			ensureServices(stderr)
			return serve(cmd.Context(), c, func() (*sourced, error) { return o.load(cmd.Flags()) }, stderr)
		}),
	}
	root.SetVersionTemplate("clusterd {{.Version}}\n")
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return usageError{fmt.Errorf("%w; see %s --help", err, cmd.CommandPath())}
	})
	root.SuggestionsMinimumDistance = 2
	manual.ShortenUsage(root, "It takes all settings as flags, such as --address, --data-dir and --members: clusterd --help",
		func(cmd *cobra.Command) bool {
			return cmd.HasFlags() && cmd.Name() != "version" && cmd.Name() != "help"
		})
	root.CompletionOptions.DisableDefaultCmd = true
	o.register(root.PersistentFlags())
	root.Flags().BoolVar(&o.check, "check-config", false, "print the effective settings and their sources, and exit")
	root.AddCommand(initCommand(&o, stdout), joinCommand(&o, stdout), operatorCommand(&o, stdout, stderr), restoreCommand(&o, stdout, stderr), recoverCommand(&o, stdout), findCommand(&o, stdout), namesCommand(&o, stderr), versionCommand(stdout), volumeCommand(stdout),
		serviceCommand(stdout, stderr), pathsCommand(stdout), announceCommand(), freezeCommand(stderr), backupJobCommand(stdout), exampleCommand(stdout), firewallFilesCommand(), manual.Command())
	root.AddCommand(mountStateCommand(stderr))
	return root
}

func printConfig(c *sourced, stdout, stderr io.Writer) error {
	if id, err := identity.Read(c.DataDir); err == nil { // otherwise there is none, or only root may read it
		if ignored := c.settlePrefix(id); ignored != nil {
			fmt.Fprintf(stderr, "clusterd: %v\n", ignored)
		}
	}
	_, err := io.WriteString(stdout, c.String())
	return err
}

func versionCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "print name and version", Example: "  clusterd version", Args: usage(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintf(stdout, "clusterd %s\n", release.Version())
			return err
		},
	}
}

const defaultConfigPath = "/etc/clusterd/clusterd.conf"

// options are the flags: one for each setting, and where the file is.
type options struct {
	config string
	check  bool
}

func (o *options) register(flags *pflag.FlagSet) {
	flags.StringVar(&o.config, "config", defaultConfigPath, "configuration file")
	base := config.Defaults()
	for _, s := range settings() {
		flags.String(s.flag(), s.get(&base), s.help)
	}
}

// load puts the configuration together: defaults, file, drop-ins, environment,
// flags.
func (o *options) load(flags *pflag.FlagSet) (*sourced, error) {
	c, err := loadConfig(o.config, flags.Changed("config"), os.Environ())
	if err != nil {
		return nil, err
	}
	for _, s := range settings() {
		if !flags.Changed(s.flag()) {
			continue
		}
		value, err := flags.GetString(s.flag())
		if err != nil {
			return nil, err
		}
		if err := c.override(s, value, "flag --"+s.flag()); err != nil {
			return nil, err
		}
	}
	return c, c.Check()
}

// configured makes the function of a command that needs the configuration.
func (o *options) configured(run func(cmd *cobra.Command, c *sourced, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		return run(cmd, c, args)
	}
}

// serve is the daemon: it returns when ctx ends, with units left as they are,
// or when it can't go on.
// reload reads the configuration again.
func serve(ctx context.Context, c *sourced, reload func() (*sourced, error), stderr io.Writer) error {
	if os.Geteuid() != 0 {
		return config.ErrNotRoot
	}
	level := new(slog.LevelVar)
	level.Set(c.LogLevel)
	log := node.NewLog(stderr, level)
	if err := image.SaveEnvironment(image.PullEnvironment, os.Environ()); err != nil {
		log.Warn("units that pull images by themselves won't know this proxy", "error", err)
	}
	if len(c.EtcdEndpoints) == 0 { // an external etcd may be behind the proxy
		if err := etcd.IgnoreProxy(); err != nil {
			return err
		}
	}
	id, err := identity.Read(c.DataDir)
	if err != nil {
		return err
	}
	if ignored := c.settlePrefix(id); ignored != nil {
		log.Warn("a setting is ignored", "error", ignored)
	}
	return node.Run(ctx, c.Config, id, log, level, func() (config.Config, error) {
		c, err := reload()
		if err != nil {
			return config.Config{}, err
		}
		return c.Config, nil
	})
}

// volumeCommand is run by the daemon, in a separate service: see node.Volumes.
func volumeCommand(stdout io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "volume", Short: "copy or remove a volume of this machine, as the daemon asks", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			v, err := node.Volumes()
			if err != nil {
				return err
			}
			return v.Serve(cmd.Context(), args, os.Stdin, stdout)
		},
	}
}
