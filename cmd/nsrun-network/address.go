package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/network/own"
	"github.com/clusterd/clusterd/agent/service/floatingip"
	"github.com/clusterd/clusterd/unit/network/floating"
)

// floatingAddress carries out the verbs hold and release.
func floatingAddress(verb string, args []string, stderr io.Writer) error {
	var shed floatingip.Shed
	set := flag.NewFlagSet("nsrun-network", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	set.StringVar(&shed.Socket, "shed", "", "")
	set.StringVar(&shed.Path, "shed-path", "", "")
	set.StringVar(&shed.Fenced, "fenced", "", "")
	if err := set.Parse(args); err != nil || set.NArg() != 1 {
		return fmt.Errorf("write flags and one address: %w", errUsage)
	}
	ip, rest, _ := strings.Cut(set.Arg(0), "/")
	length, link, _ := strings.Cut(rest, "/")
	link = strings.ReplaceAll(link, "/", "-") // systemd's %I has made slashes of all dashes
	address, err := floating.Parse(ip + "/" + length)
	if err != nil {
		return fmt.Errorf("%s: %w; %w", set.Arg(0), err, errUsage)
	}
	if verb == "release" {
		return floatingip.Release(address.Addr())
	}
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM, os.Interrupt)
	defer stop()
	return floatingip.Hold(ctx, floatingip.Config{
		Address: address, Link: link, Log: stderr, CutOff: own.CutOffFile(os.Getenv(own.CutOffVariable)),
		Ready: func() { _, _ = daemon.SdNotify(false, daemon.SdNotifyReady) }, // without it, systemd ends the start
		Leaving: func(ctx context.Context) {
			if err := shed.Await(ctx, address.Addr()); err != nil {
				fmt.Fprintf(stderr, "<4>connections to %s are cut: %v\n", address.Addr(), err)
			}
		},
	})
}
