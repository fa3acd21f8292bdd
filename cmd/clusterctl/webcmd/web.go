package webcmd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/clusterd/clusterd/cmd/clusterctl/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/web"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/overview"
)

// NewWeb builds the command web. The page does its actions with run.
func NewWeb(p *cli.Program, run web.Run) *cobra.Command {
	cmd := &cobra.Command{
		Use:        "web",
		SuggestFor: []string{"ui", "dashboard"},
		Short:      "Show the cluster in a browser",
		Long: `Print a link to the cluster's web page, and open it in a browser. The page has your
rights, and is served on this computer until you press Ctrl-C. The link logs in only once.

See clusterctl help browser.`,
		Example: "  clusterctl web\n  clusterctl web --port 8080 --no-open",
		Args:    cli.CheckArgs(cobra.NoArgs),
	}
	port := cmd.Flags().Uint16("port", 0, "port on 127.0.0.1 (default: a free one)")
	noOpen := cmd.Flags().Bool("no-open", false, "only print the link")
	cmd.RunE = p.WithClient(func(cmd *cobra.Command, client *api.Client, _ []string) error {
		if _, err := overview.CallerCall.Do(cmd.Context(), client, api.None{}); err != nil {
			return fmt.Errorf("web: %w", err)
		}
		listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(int(*port)))
		if err != nil {
			return fmt.Errorf("web: %w; choose another --port", err)
		}
		origin := "http://" + listener.Addr().String()
		sessions, code := web.NewLocal(client)
		showLink(p, web.Link(origin, code), !*noOpen)
		p.Note("The page is served until you press Ctrl-C.")
		return serve(cmd.Context(), listener, web.Config{Origin: origin, Sessions: sessions, Run: run})
	})
	return cmd
}

// showLink prints a link, and opens it where there is a desktop.
func showLink(p *cli.Program, link string, open bool) {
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
	browser := exec.Command(program, link)
	if err := browser.Start(); err != nil {
		p.Note("clusterctl: note: no browser was started: %v; open the link yourself", err)
		return
	}
	go browser.Wait() // it may outlive this program
}

// serve serves the page until ctx ends.
func serve(ctx context.Context, listener net.Listener, c web.Config) error {
	// start would take a unit's name for a file of the working directory, if there was one.
	if err := os.Chdir("/"); err != nil {
		return fmt.Errorf("web: %w", err)
	}
	server := &http.Server{Handler: web.Handler(c), ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 64 << 10}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("web: %w", err)
	}
	return nil
}
