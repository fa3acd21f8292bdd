package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/coreos/go-systemd/v22/activation"
	"github.com/miekg/dns"
	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/agent/hook/scoped"
	"github.com/clusterd/clusterd/agent/linux/idle"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/agent/network/overlay"
	"github.com/clusterd/clusterd/agent/network/unmanaged"
	"github.com/clusterd/clusterd/agent/service/names"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/config"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/node"
	"github.com/clusterd/clusterd/registry/api"
)

// namesCommand serves names. What needs root is done before, for the socket.
func namesCommand(o *options, stderr io.Writer) *cobra.Command {
	var prepare, withdraw, resolved bool
	cmd := &cobra.Command{
		Use:   "names",
		Short: "serve the addresses of units to this machine by DNS",
		Long: fmt.Sprintf(`names is a DNS server for this machine and its containers. api.cluster.internal, or api
alone, has the addresses of the machines where api.service is healthy. All other queries
go to the name servers in /etc/resolv.conf.

systemd starts it with clusterd, or (clusterd-names.socket) on a query at %s or, from a
container, at %s.`, names.Near, names.Far),
		Example: "  systemctl enable --now clusterd-names.socket    # has systemd start clusterd names",
		Args:    usage(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := o.load(cmd.Flags())
			file := filepath.Join(config.Defaults().RunDir, node.NamesFile)
			switch {
			case withdraw:
				return names.Withdraw(file)
			case prepare && err != nil:
				return usageError{err}
			case prepare:
				return prepareNames(names.Zone(dns.Fqdn(c.Domain)), file, node.NewLog(stderr, slog.LevelInfo))
			case resolved:
				return tellResolved(file, node.NewLog(stderr, slog.LevelInfo))
			}
			return serveNames(cmd.Context(), file, node.NewLog(stderr, slog.LevelInfo))
		},
	}
	cmd.Flags().BoolVar(&prepare, "prepare", false, "add the DNS address for containers to this machine, and make them use it")
	cmd.Flags().BoolVar(&withdraw, "withdraw", false, "make new containers use the machine's own name servers")
	cmd.Flags().BoolVar(&resolved, "resolved", false, "register the cluster's domain with systemd-resolved")
	return cmd
}

func prepareNames(zone names.Zone, file string, log *slog.Logger) error {
	if err := zone.Prepare(file); err != nil {
		return err
	}
	if err := names.FollowResolved(); err != nil { // containers get their names without it
		log.Warn("systemd-resolved doesn't know the cluster's domain", "error", err)
	}
	return nil
}

func tellResolved(file string, log *slog.Logger) error {
	zone, err := names.Prepared(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil // the socket is stopped, and its start brings us here again
	} else if err != nil {
		return err
	}
	if err := unmanaged.Mark(); err != nil {
		log.Warn("a network manager may take over our links", "error", err)
	}
	return zone.TellResolved()
}

func serveNames(ctx context.Context, file string, log *slog.Logger) error {
	zone, err := names.Prepared(file)
	if err != nil {
		return err
	}
	packets, streams, err := activated()
	if err != nil {
		return err
	}
	client, err := api.Dial("unix://"+filepath.Join(filepath.Dir(file), node.NamesSocket), nil)
	if err != nil {
		return err
	}
	defer client.Close()
	networks, err := network.Open(network.RunDir)
	if err != nil {
		return err
	}
	book := names.NewCache(client, log)
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	if dir := os.Getenv("RUNTIME_DIRECTORY"); dir != "" {
		kept := filepath.Join(dir, node.NamesKept)
		if err := book.Open(kept); err != nil {
			log.Warn("retrying to follow the cluster's names", "error", err)
		}
		running.Go(func() { book.Keep(ctx, kept) })
	}
	running.Go(func() { book.Run(ctx) })
	running.Go(func() { idle.ReleaseMemory(ctx) })
	server := names.NewServer(names.Config{
		Zone: zone, Cache: book, Resolv: "/etc/resolv.conf", Attached: networks.AttachedFile(), Sets: filepath.Join(filepath.Dir(file), scoped.SetsDir),
		Overlays: overlay.Networks, Callers: names.NewCallers(names.NewHosted().Contains), Log: log,
	}, names.Near, names.Far, names.OfSets)
	return server.Serve(ctx, packets, streams)
}

// activated are the sockets that systemd hands over.
func activated() (packets []*net.UDPConn, streams []net.Listener, err error) {
	for _, f := range activation.Files(true) {
		if p, err := net.FilePacketConn(f); err == nil {
			udp, ok := p.(*net.UDPConn)
			if !ok {
				return nil, nil, fmt.Errorf("take %s from systemd: it is not a UDP socket; see systemctl cat clusterd-names.socket", p.LocalAddr())
			}
			packets = append(packets, udp)
		} else if l, err := net.FileListener(f); err == nil {
			streams = append(streams, l)
		} else {
			return nil, nil, fmt.Errorf("take a socket from systemd: %w", err)
		}
		f.Close()
	}
	if len(packets) == 0 {
		return nil, nil, errors.New("systemd handed over no socket; start clusterd-names.socket instead")
	}
	return packets, streams, nil
}
