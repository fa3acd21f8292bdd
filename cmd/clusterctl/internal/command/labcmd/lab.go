//go:build linux

package labcmd

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/functional/lab"
	"github.com/clusterd/clusterd/registry/api"
	docker "github.com/clusterd/clusterd/unit/run"
)

// NewLab builds the commands that boot machines on this host.
func NewLab(p *cli.Program) *cobra.Command {
	l := &labProgram{Program: p}
	cmd := &cobra.Command{
		Use:   "lab",
		Short: "Boot machines on this host and make a cluster of them",
		Long: `Boot machines on this host, each with its own systemd and network, and make a cluster of
them. This needs root. The host's own network, services and files stay as they are.`,
		Example: `  clusterctl lab up --machines 3
  clusterctl lab shell m1 -- systemctl status clusterd
  clusterctl lab down`,
	}
	cmd.PersistentFlags().StringVar(&l.name, "name", "", "which lab, when there are several on this host (env CLUSTERD_LAB; default "+lab.DefaultName+")")
	cmd.AddCommand(l.up(), l.add(), l.start(), l.partition(), l.slow(), l.address(), l.restore(), l.clone(), l.heal(), l.shell(), l.status(), l.down(), l.helper())
	cmd.AddCommand(l.machineCommands()...)
	return cli.AsGroup(cmd)
}

type labProgram struct {
	*cli.Program
	name string
}

func (l *labProgram) labName() string { return cmp.Or(l.name, l.Getenv("CLUSTERD_LAB")) }

func (l *labProgram) open() (*lab.Lab, error) {
	opened, err := lab.Open(l.labName(), l.Stderr)
	return opened, labError(err)
}

// withLab makes a command's RunE of a function that needs the lab, and gives its errors their exit codes.
func (l *labProgram) withLab(run func(*cobra.Command, *lab.Lab, []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		opened, err := l.open()
		if err != nil {
			return err
		}
		if err := run(cmd, opened, args); err != nil {
			return labError(err)
		}
		return l.reportMachines()
	}
}

// labError gives the lab's errors their exit codes.
func labError(err error) error {
	switch {
	case errors.Is(err, lab.ErrNotRoot):
		return cli.Failure(api.ExitRefused, "%v", err)
	case errors.Is(err, lab.ErrOption):
		return cli.Failure(api.ExitUsage, "%v", err)
	case errors.Is(err, lab.ErrNoMachine):
		return cli.Failure(api.ExitUnknown, "%v", err)
	}
	return err
}

func (l *labProgram) up() *cobra.Command {
	var o lab.Options
	var disk string
	var profiles []string
	cmd := &cobra.Command{
		Use:   "up",
		Short: "Boot a lab",
		Long: `Boot a lab. With --profile, its machines are ordinary servers:

  ufw        ufw that denies by default, systemd-resolved, systemd-networkd and needrestart
  nftables   nftables.service with input and forward chains that drop by default
  firewalld  firewalld, NetworkManager, and a disk with XFS (8G without --disk)
  docker     dockerd, with a container that publishes port ` + lab.DockerPort + `

The firewalls open the ports of "clusterctl help firewalls", and no others. The programs are
downloaded with apt and unpacked in /var/cache/clusterd-lab, which you can delete while no lab
is up. They are not installed on this host.`,
		Example: "  clusterctl lab up --machines 3\n  clusterctl lab up --machines 4 --disk 8G --profile ufw,nftables,firewalld,docker",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Name, o.Progress = l.labName(), l.Stderr
			if o.Bin == "" {
				self, err := os.Executable()
				if err != nil {
					return err
				}
				o.Bin = filepath.Dir(self)
			}
			if o.Machines < 1 {
				return cli.UsageError("lab up: --machines=%d: a lab has at least one", o.Machines)
			}
			var err error
			if o.Machine.DiskBytes, err = diskSize(disk); err != nil {
				return err
			}
			for _, name := range profiles {
				o.Profiles = append(o.Profiles, lab.Profile(name))
			}
			_, err = lab.Up(cmd.Context(), o)
			if errors.Is(err, lab.ErrExists) {
				l.Note("%v", err)
				if err := l.list(l.Stderr); err != nil {
					return err
				}
				return cli.ExitStatus(api.ExitFailed)
			}
			if err != nil {
				return labError(err)
			}
			return l.reportMachines()
		},
	}
	cmd.Flags().IntVar(&o.Machines, "machines", 3, "how many machines to boot")
	cmd.Flags().StringVar(&o.Bin, "bin", "", "directory with the programs (default: that of this program)")
	cmd.Flags().StringVar(&disk, "disk", "", "give each machine a disk of its own for /var, of that size, such as 4G; lab fill needs it, and lab kill drops its cached writes (default: the host's disk)")
	cmd.Flags().StringSliceVar(&profiles, "profile", nil, "give the machines these neighbours, in turn: ufw, nftables, firewalld, docker (default: none)")
	addKind(cmd, &o.Machine)
	cmd.Flags().BoolVar(&o.Keep, "keep", false, "keep a lab that failed to start, for debugging")
	cmd.Flags().BoolVar(&o.Bare, "bare", false, "only boot the machines; don't form a cluster")
	return cmd
}

// addKind adds flags that say what machines are like.
func addKind(cmd *cobra.Command, kind *lab.Kind) {
	cmd.Flags().StringVar(&kind.Root, "root", "", "boot the system in this directory, such as one made by debootstrap (default: this host's)")
	cmd.Flags().BoolVar(&kind.Routed, "routed", false, "make machines like rented servers: each behind 1:1 NAT, with an MTU of 1400, and 20 ms from the others")
	cmd.Flags().Var(cgroups{&kind.CgroupV2}, "cgroups", "v2: give machines only cgroup v2, even if this host also has v1 (default: the same as this host)")
}

// cgroups is a flag that takes v2 only.
type cgroups struct{ v2 *bool }

func (c cgroups) Type() string   { return "string" }
func (c cgroups) String() string { return "" }
func (c cgroups) Set(text string) error {
	if text != "v2" {
		return errors.New("write v2, or leave it out")
	}
	*c.v2 = true
	return nil
}

// diskSize reads --disk; none is 0.
func diskSize(text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	n, err := docker.ParseSize(text)
	if err != nil || n > math.MaxInt64 {
		return 0, cli.UsageError("lab: --disk=%s: write a size such as 4G", text)
	}
	return int64(n), nil
}

func (l *labProgram) add() *cobra.Command {
	var kind lab.Kind
	cmd := &cobra.Command{
		Use:     "add",
		Short:   "Boot one more machine and let it join",
		Example: "  clusterctl lab add\n  clusterctl lab add --root /srv/debian-13 --cgroups v2    another system",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: l.withLab(func(cmd *cobra.Command, opened *lab.Lab, _ []string) error {
			machine, err := opened.Add(cmd.Context(), kind)
			if err != nil {
				return err
			}
			l.Report.Changed(cli.Change{Kind: "machine", Name: machine, Action: "add"})
			_, err = fmt.Fprintln(l.Stdout, machine)
			return err
		}),
	}
	cmd.Flags().StringVar((*string)(&kind.Profile), "profile", "", "give it neighbours: ufw, nftables, firewalld or docker; see lab up --help (default: none)")
	addKind(cmd, &kind)
	return cmd
}

func (l *labProgram) start() *cobra.Command {
	var disk string
	cmd := &cobra.Command{
		Use:     "start MACHINE...",
		Short:   "Boot machines that are off",
		Example: "  clusterctl lab start m2",
		Args:    cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			size, err := diskSize(disk)
			if err != nil {
				return err
			}
			return l.forEach(args, func(opened *lab.Lab, machine string) error {
				if size > 0 {
					if err := opened.GiveDisk(machine, size); err != nil {
						return err
					}
				}
				return opened.Start(cmd.Context(), machine)
			})
		},
	}
	cmd.Flags().StringVar(&disk, "disk", "", "first give it a disk of its own for /var, of that size, such as 4G; the files in /var are kept")
	return cmd
}

func (l *labProgram) address() *cobra.Command {
	return &cobra.Command{
		Use:     "address MACHINE ADDRESS",
		Short:   "Give a machine another address, while it runs or for its next boot",
		Example: "  clusterctl lab address m2 10.77.0.99",
		Args:    cli.CheckArgs(cobra.ExactArgs(2)),
		RunE: l.withLab(func(_ *cobra.Command, opened *lab.Lab, args []string) error {
			return opened.SetAddress(args[0], args[1])
		}),
	}
}

func (l *labProgram) forEach(machines []string, f func(*lab.Lab, string) error) error {
	opened, err := l.open()
	if err != nil {
		return err
	}
	for _, m := range machines {
		if err := f(opened, m); err != nil {
			return labError(err)
		}
	}
	return l.reportMachines()
}

// machinesResult has all of the lab's machines after a command, as lab status lists them.
type machinesResult struct {
	cli.Facts
	Machines []lab.Machine `json:"machines"`
}

func (l *labProgram) reportMachines() error {
	if l.Report == nil {
		return nil
	}
	machines, err := l.machines()
	if err == nil {
		l.Report.Set(machinesResult{Machines: machines})
	}
	return err
}

func (l *labProgram) shell() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "shell MACHINE [-- COMMAND...]",
		Short: "Run a command or a shell on a machine, as root",
		Long:  "Run a command on a machine as root, or without one an interactive shell. Exits with the command's own code.",
		Example: `  clusterctl lab shell m1
  clusterctl lab shell m1 -- journalctl -u clusterd`,
		Args: cli.CheckArgs(cobra.MinimumNArgs(1)),
		RunE: l.withLab(func(cmd *cobra.Command, opened *lab.Lab, args []string) error {
			argv := args[1:]
			if len(argv) > 0 && argv[0] == "--" {
				argv = argv[1:]
			}
			code, err := opened.Shell(cmd.Context(), args[0], argv, os.Stdin, l.Stdout, l.Stderr)
			if err != nil {
				return err
			}
			return cli.Exit(code)
		}),
	}
	cmd.Flags().SetInterspersed(false)
	return cmd
}

func (l *labProgram) status() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "List the lab's machines, and their faults",
		Example: "  clusterctl lab status",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			if output != "" && output != "json" {
				return cli.UsageError("lab status: --output=%s is unknown; only json is", output)
			}
			if output == "" {
				return l.list(l.Stdout)
			}
			machines, err := l.machines()
			if err != nil {
				return err
			}
			return json.NewEncoder(l.Stdout).Encode(machines)
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "json for scripts")
	return cmd
}

func (l *labProgram) machines() ([]lab.Machine, error) {
	opened, err := l.open()
	if err != nil {
		return nil, err
	}
	machines, err := opened.Status()
	return machines, labError(err)
}

// list prints the lab's machines as a table.
func (l *labProgram) list(out io.Writer) error {
	machines, err := l.machines()
	if err != nil {
		return err
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "MACHINE\tSTATE\tADDRESS\tPID\tBOOTS\tMACHINE-ID\tFAULTS")
	for _, m := range machines {
		pid := "-"
		if m.PID > 0 {
			pid = fmt.Sprint(m.PID)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\n", m.Name, m.State, m.Address, pid, m.Boots, m.MachineID,
			cmp.Or(strings.Join(m.Faults, ", "), "-"))
	}
	return w.Flush()
}

func (l *labProgram) down() *cobra.Command {
	return &cobra.Command{
		Use:     "down",
		Short:   "Remove the lab and all that belongs to it",
		Example: "  clusterctl lab down",
		Args:    cli.CheckArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			found, err := lab.Down(l.labName())
			if err == nil && found {
				l.Report.Changed(cli.Change{Kind: "lab", Name: cmp.Or(l.labName(), lab.DefaultName), Action: "remove"})
			}
			if err == nil && !found {
				l.Note("there is no lab to take down")
			}
			return labError(err)
		},
	}
}

// helper is how the lab starts its own processes.
func (l *labProgram) helper() *cobra.Command {
	return &cobra.Command{
		Use:    lab.HelperCommand,
		Hidden: true,
		RunE: func(_ *cobra.Command, args []string) error {
			return lab.Helper(args, l.Stdout)
		},
	}
}
