package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/clusterd/clusterd/agent/ingress"
	"github.com/clusterd/clusterd/cmd/release"
)

const help = `Usage: clusterd-ingress serve [--relay SOCKET] | reload [--control SOCKET] | version

clusterd-ingress is the proxy of an ingress machine. clusterd-ingress.service runs it;
see clusterctl help ingress.

  serve    serve the sockets from systemd: HTTP, HTTPS and the control socket
  reload   make the running proxy hand over to the installed program
`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	relay := flags.String("relay", filepath.Join(ingress.RelayDirInside, ingress.RelaySocket), "")
	control := flags.String("control", ingress.ControlSocket, "")
	successor := flags.Bool("successor", false, "")
	verb := ""
	if len(args) > 0 && flags.Parse(args[1:]) == nil && flags.NArg() == 0 {
		verb = args[0]
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	var err error
	switch verb {
	case "version":
		fmt.Fprintln(stdout, "clusterd-ingress", release.Version())
	case "-h", "--help":
		fmt.Fprint(stdout, help)
	case "reload":
		err = reload(ctx, *control)
	case "serve":
		err = serve(ctx, *relay, *successor, stdout, stderr)
	default:
		fmt.Fprint(stderr, help)
		return 2
	}
	if err == nil {
		return 0
	}
	fmt.Fprintf(stderr, "clusterd-ingress: %v\n", err)
	if errors.Is(err, errNoService) {
		return 2
	}
	return 1
}
