package webcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/web"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/status/overview"
)

// NewWeb builds the command web. The page does its actions with run.
func NewWeb(p *cli.Program, run web.Run) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "web",
		SuggestFor: []string{"ui", "dashboard"},
		Short:      "Show the cluster in a browser",
		Long: `Print a link to the cluster's web page, and open it in a browser. The page has your
rights, and is served on this computer until you log out or press Ctrl-C. The link logs in
only once.

With --route, the control machines serve the page through the ingress, for a team. From
then on, clusterctl web prints a link to that page, and ends.

See clusterctl help dashboard.`,
		Example: "  clusterctl web\n  clusterctl web --port 8080 --no-open\n  clusterctl web --route cluster.example.org\n  clusterctl web --unpublish",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	flags := cmd.Flags()
	port := flags.Uint16("port", 0, "serve the page on this port of 127.0.0.1 (default: a free one)")
	noOpen := flags.Bool("no-open", false, "only print the link")
	local := flags.Bool("local", false, "serve the page on this computer, even if it is published")
	host := flags.String("route", "", "publish the page through the ingress, at this host name")
	remove := flags.Bool("unpublish", false, "remove the published page, and end its sessions")
	served := flags.String("serve-published", "", "be the unit that serves the page at this host name")
	flags.Lookup("serve-published").Hidden = true
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) (err error) {
		ctx, here, publishes := cmd.Context(), *local || flags.Changed("port"), flags.Changed("route")
		switch {
		case publishes && *remove, here && (publishes || *remove):
			return cli.UsageError("web: --route, --unpublish and --local or --port exclude each other; give one of them")
		case *served != "":
			err = servePublished(ctx, client, *served, run)
		case *remove:
			err = unpublish(ctx, p, client, run)
		case publishes:
			if err = publish(ctx, p, client, *host); err == nil {
				err = linkToPublished(ctx, p, client, !*noOpen)
			}
		case here:
			err = serveLocally(ctx, p, client, *port, !*noOpen, run)
		default:
			if err = linkToPublished(ctx, p, client, !*noOpen); errors.Is(err, errNotPublished) {
				err = serveLocally(ctx, p, client, 0, !*noOpen, run)
			}
		}
		if err != nil {
			return fmt.Errorf("web: %w", err)
		}
		return nil
	})
	return cmd
}

func serveLocally(ctx context.Context, p *cli.Program, client *api.Client, port uint16, open bool, run web.Run) error {
	if p.PrintsReport() {
		return cli.UsageError("a page that is served on this computer has no JSON, since the command does not end; leave out --output")
	}
	if _, err := rpc.Do(ctx, client, overview.CallerCall, api.None{}); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(int(port)))
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%w; if an earlier clusterctl web still runs, end it with Ctrl-C; or choose another --port", err)
	} else if err != nil {
		return fmt.Errorf("%w; choose another --port", err)
	}
	origin := "http://" + listener.Addr().String()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	sessions, code := web.NewLocal(client, func() { // nobody can log in again
		p.Note("You have logged out, so the page is no longer served.")
		stop()
	})
	showLink(p, web.Link(origin, code), open)
	p.Note("The page is served until you log out or press Ctrl-C.")
	return serve(ctx, listener, web.Config{Origin: origin, Sessions: sessions, Run: run})
}

// showLink prints a link, and opens it where there is a desktop.
func showLink(p *cli.Program, link string, open bool) {
	p.Answer(linkResult{Link: link})
	fmt.Fprintln(p.Stdout, link)
	program := p.Getenv("BROWSER")
	switch {
	case !open:
		return
	case program != "":
	case runtime.GOOS == "darwin":
		program = "open"
	case p.Getenv("DISPLAY")+p.Getenv("WAYLAND_DISPLAY") != "":
		program = "xdg-open"
	default:
		return
	}
	if err := openInBrowser(program, link, p.Getenv); err != nil {
		p.Note("clusterctl: note: no browser was started: %v; open the link yourself", err)
		return
	}
	p.Note("If the browser cannot open its file, paste the link above.") // as under WSL, or in a sandbox
}

// closeGrace lets the answer to a logout arrive. Open views don't end by themselves.
const closeGrace = 300 * time.Millisecond

// serve serves the page until ctx ends.
func serve(ctx context.Context, listener net.Listener, c web.Config) error {
	// start would take a unit's name for a file of the working directory, if there was one.
	if err := os.Chdir("/"); err != nil {
		return err
	}
	server := &http.Server{Handler: web.Handler(c), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10}
	defer server.Close()
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeGrace)
	defer cancel()
	_ = server.Shutdown(closing) // Close ends what is left
	return nil
}

type linkResult struct {
	cli.Facts
	Link string `json:"link"` // it logs in once
}
