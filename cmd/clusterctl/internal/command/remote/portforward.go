package remote

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshmux"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit/container"
)

// NewPortForward builds the command port-forward.
func NewPortForward(p *cli.Program) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "port-forward UNIT [HERE:]PORT...",
		Short: "Reach ports of a unit from this machine, published or not",
		Long: `Reach ports of a unit from this machine, until you press Ctrl-C. Only users of this
machine can connect. HERE is the port on this machine; without it, it is the same as
the unit's. The connections go through the cluster, so the unit need not publish the
port.`,
		Example: `  clusterctl port-forward db 5432
  clusterctl port-forward web 8080:80`,
	}
	machine := cmd.Flags().String("machine", "", "which machine, if the unit is on several: its id, an id prefix, or its host name")
	cmd.Args = cli.ArgsOr(cobra.MinimumNArgs(2), "port-forward: write a unit and its port; usage: clusterctl port-forward UNIT [HERE:]PORT...")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var ports []forwarded
		for _, arg := range args[1:] {
			port, err := parseForwarded(arg)
			if err != nil {
				return err
			}
			ports = append(ports, port)
		}
		client, err := p.Client()
		if err != nil {
			return err
		}
		at, err := oneTarget(cmd, client, args[0], *machine)
		if err != nil {
			return err
		}
		if err := client.MayExecOn(cmd.Context(), at.Machine); err != nil {
			return fmt.Errorf("port-forward %s: %w", at, err)
		}
		return forward(cmd.Context(), p, client, at, ports)
	}
	return cmd
}

// forwarded is a port of a unit, and the local port that leads to it.
type forwarded struct{ here, there uint16 }

func parseForwarded(arg string) (f forwarded, err error) {
	here, there, both := strings.Cut(arg, ":")
	if !both {
		there = here
	}
	for _, port := range []struct {
		text string
		into *uint16
	}{{here, &f.here}, {there, &f.there}} {
		n, err := strconv.ParseUint(port.text, 10, 16)
		if err != nil || n == 0 {
			return f, cli.UsageError("port-forward: %q is not a port; write 80, or 8080:80 for a different local port", arg)
		}
		*port.into = uint16(n)
	}
	return f, nil
}

// forward forwards connections to a unit until ctx ends.
func forward(ctx context.Context, p *cli.Program, client *api.Client, at Target, ports []forwarded) error {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for _, port := range ports {
		l, err := new(net.ListenConfig).Listen(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port.here))
		if err != nil {
			return cli.Failure(api.ExitFailed, "port-forward: %v; choose another local port, such as %d:%d", err, 10000+port.there%10000, port.there)
		}
		context.AfterFunc(ctx, func() { l.Close() })
		fmt.Fprintf(p.Stdout, "127.0.0.1:%d leads to port %d of %s\n", port.here, port.there, at)
		running.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				running.Go(func() {
					defer conn.Close()
					if err := relayConnection(ctx, client, at, port.there, conn); err != nil && ctx.Err() == nil {
						fmt.Fprintf(p.Stderr, "clusterctl: port %d of %s: %v\n", port.there, at, err)
					}
				})
			}
		})
	}
	<-ctx.Done()
	return ctx.Err()
}

// relayConnection joins a connection to a port of a unit, through a program in the network of the
// unit's main process. That process may have changed since the last connection.
func relayConnection(ctx context.Context, client *api.Client, at Target, port uint16, conn net.Conn) error {
	u, err := client.Unit(ctx, at.Name)
	if err != nil {
		return err
	}
	state := u.On(at.Machine)
	if state == nil || state.MainPID == 0 {
		return errors.New("it isn't running")
	}
	if state.Active == "activating" || state.Active == "deactivating" {
		if err := refuseContainer(ctx, client, u, state.Active); err != nil {
			return err
		}
	}
	s, err := client.ExecOn(ctx, at.Machine, api.Exec{Stdin: true,
		Argv: []string{"nsenter", "--net", "--target", fmt.Sprint(state.MainPID), "--", "clusterctl", DialPort, fmt.Sprint(port)}})
	if err != nil {
		return err
	}
	exit, said, err := Capture(ctx, s, conn, conn)
	if err == nil && exit != 0 {
		err = errors.New(strings.TrimPrefix(said, "clusterctl: "))
	}
	return err
}

// refuseContainer is for a unit that starts or stops. If it has a container, its main process may
// then be the runtime, whose ports are the machine's.
func refuseContainer(ctx context.Context, client *api.Client, u api.Unit, active string) error {
	text, err := client.File(ctx, u.Hash)
	if err != nil {
		return err
	}
	loaded, err := container.Load(u.Name, text)
	if err == nil && loaded.File.CallsRuntime() {
		return fmt.Errorf("it is %s; connect when it is active", active)
	}
	return err
}

// DialPort is what port-forward runs on the machine of a unit.
const DialPort = "dial-port"

// NewDialPort builds the command dial-port.
func NewDialPort(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:     DialPort + " PORT",
		Short:   "Connect standard input and output with a port here, for port-forward",
		Example: "  clusterctl port-forward web 8080:80    # runs it there",
		Hidden:  true,
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			conn, err := new(net.Dialer).DialContext(cmd.Context(), "tcp", net.JoinHostPort("localhost", args[0]))
			if err != nil {
				return cli.Failure(api.ExitFailed, "%v", err)
			}
			connectStdio(p, os.Stdin, conn.(*net.TCPConn))
			return nil
		},
	}
}

// connectStdio passes on what comes from either side until the other one has ended.
func connectStdio(p *cli.Program, in io.Reader, conn interface {
	net.Conn
	CloseWrite() error
}) {
	defer conn.Close()
	go func() {
		_, _ = io.Copy(conn, in) // whatever ends it, the other side hears no more
		_ = conn.CloseWrite()
	}()
	_, _ = io.Copy(p.Stdout, conn) // the reader may leave first
}

// NewDialStdio is what ssh runs on the machine of an ssh:// endpoint.
func NewDialStdio(p *cli.Program) *cobra.Command {
	return &cobra.Command{
		Use:       api.StdioCommand + " [" + api.StdioTLS + "]",
		Short:     "Connect standard input and output with clusterd's socket, for ssh:// endpoints",
		Example:   "  clusterctl --endpoint ssh://root@m1 list-units    # runs it there",
		Hidden:    true,
		ValidArgs: []string{api.StdioTLS},
		Args:      cli.CheckArgs(cobra.MatchAll(cobra.MaximumNArgs(1), cobra.OnlyValidArgs)),
		RunE: func(cmd *cobra.Command, args []string) error {
			isTLS := len(args) > 0
			dial := func() (net.Conn, error) { return dialSocket(cmd.Context(), p, isTLS) }
			in := bufio.NewReader(os.Stdin)
			if sshmux.IsOffered(in) {
				return sshmux.Serve(in, p.Stdout, dial)
			}
			conn, err := dialSocket(cmd.Context(), p, isTLS)
			if err != nil {
				return err
			}
			connectStdio(p, in, conn)
			return nil
		},
	}
}

// dialSocket connects to the first socket that clusterctl would use here, or to the TLS socket beside it.
func dialSocket(ctx context.Context, p *cli.Program, isTLS bool) (*net.UnixConn, error) {
	c, err := p.Resolve()
	if err != nil {
		return nil, err
	}
	err = cli.Failure(api.ExitUsage, "connect: clusterctl's configuration here names %s; an ssh:// endpoint needs a unix socket", c.Endpoint)
	for name := range strings.SplitSeq(c.Endpoint, ",") {
		path, isSocket := strings.CutPrefix(strings.TrimSpace(name), "unix://")
		if !isSocket {
			continue
		}
		if isTLS {
			path = filepath.Join(filepath.Dir(path), api.TLSSocket)
		}
		conn, failed := new(net.Dialer).DialContext(ctx, "unix", path)
		if failed == nil {
			return conn.(*net.UnixConn), nil
		}
		err = api.Unreached("unix://"+path, failed)
	}
	return nil, err
}
