package webcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/await"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/unitfile"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/deploy/workflow"
	"github.com/clusterd/clusterd/cmd/clusterctl/web"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
	"github.com/clusterd/clusterd/registry/ingress"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit/ingress/route"
)

// networkFile keeps everything but the ingress from the page, and encrypts tokens between machines.
const networkFile = `# Written by clusterctl web --route.
[Network]
Driver=overlay
Internal=yes
`

func serviceFile(host route.Host) string {
	return fmt.Sprintf(`# Written by clusterctl web --route.
[Unit]
Description=Web page of the cluster
StartLimitIntervalSec=0

[Service]
ExecStart=clusterctl web --serve-published %[1]s --endpoint unix:///run/clusterd/%[2]s
Restart=always
RestartSec=1
DynamicUser=yes
ProtectHome=yes
PrivateDevices=yes
ProtectProc=invisible
RestrictNamespaces=yes
RestrictAddressFamilies=AF_UNIX AF_INET AF_INET6
SystemCallFilter=@system-service
SystemCallErrorNumber=EPERM
CapabilityBoundingSet=
OOMScoreAdjust=500

[X-Cluster]
Global=yes
MachineMetadata=%[3]s=yes
Requests=memory=32M
Network=%[4]s.network
Route=%[1]s
RoutePort=%[5]s
UpdateSettle=1s
`, host, accesscalls.WebSocketName, registry.MetadataControl, accesscalls.WebSet, publishedPort)
}

// publish applies the page's set, as an operator could by hand.
func publish(ctx context.Context, p *cli.Program, client *api.Client, name string) error {
	host, err := route.ParseHost(name)
	if err == nil && host.IsWildcard() {
		err = errors.New("the page has one host name, not a wildcard")
	}
	if err != nil {
		return cli.UsageError("--route %s: %v", name, err)
	}
	if who, err := rpc.Do(ctx, client, overview.CallerCall, api.None{}); err != nil {
		return err
	} else if !who.May(api.ForOperators) {
		return api.Refused("publish the page: refused to %s with role %s; it requires role %s", who.Name, who.Role, api.ForOperators)
	}
	if state, err := rpc.Do(ctx, client, ingress.ShowCall, api.None{}); err != nil {
		return err
	} else if !state.Enabled {
		return api.Conflict("publish the page: the ingress is not enabled; run clusterctl ingress enable")
	}
	dir, err := os.MkdirTemp("", accesscalls.WebSet)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for file, text := range map[string]string{accesscalls.WebSet + ".network": networkFile, string(accesscalls.WebUnit): serviceFile(host)} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			return err
		}
	}
	if err := applyAside(ctx, p, client, dir); err != nil {
		return err
	}
	p.Report.Changed(cli.Change{Kind: "web-page", Name: string(host), Action: "publish"})
	p.Note("The page is published at https://%s/. Each person logs in with clusterctl web.", host)
	return nil
}

func unpublish(ctx context.Context, p *cli.Program, client *api.Client, run web.Run) error {
	set, err := client.UnitsOfSet(ctx, accesscalls.WebSet)
	if err != nil {
		return err
	}
	if len(set.Units) == 0 {
		return api.NotFound("unpublish the page: it is not published, or not yours to see")
	}
	if err := runAside(ctx, p, client, run, "destroy", "--yes", "--set="+accesscalls.WebSet); err != nil {
		return err
	}
	p.Report.Changed(cli.Change{Kind: "web-page", Action: "unpublish"})
	p.Note("The page is no longer published, and its sessions have ended.")
	return nil
}

// applyAside deploys the page's directory. The results are only notes here: standard output is for the link.
func applyAside(ctx context.Context, p *cli.Program, client *api.Client, dir string) error {
	aside := cli.NewWithClient(client, nil, p.Stderr)
	aside.Quiet = p.Quiet
	err := workflow.Apply(ctx, aside, client, workflow.Options{
		Args:       []string{dir},
		Env:        &unitfile.Environment{},
		Target:     deploy.Set{Name: accesscalls.WebSet, Named: true},
		Yes:        true,
		JobTimeout: api.JobTimeout,
		Wait:       &await.Flags{},
	})
	return cmp.Or(err, aside.LateFailure)
}

// runAside runs a command whose results are only notes here: standard output is for the link.
func runAside(ctx context.Context, p *cli.Program, client *api.Client, run web.Run, args ...string) error {
	if p.Quiet {
		args = append(args, "--quiet")
	}
	return run(ctx, client, args, p.Stderr)
}

var errNotPublished = errors.New("the page is not published; see clusterctl help dashboard")

func linkToPublished(ctx context.Context, p *cli.Program, client *api.Client, open bool) error {
	link, err := rpc.Do(ctx, client, accesscalls.LoginLinkCall, api.None{})
	switch {
	case err == nil && link.Host == "":
		return errNotPublished
	case err != nil && api.IDOf(err) != api.NotReached:
		return fmt.Errorf("%w; clusterctl web --local needs no login", err)
	case err != nil:
		return err
	}
	showLink(p, web.Link("https://"+link.Host, link.Code), open)
	p.Note("The link logs in once, within %d minutes. If the page does not answer: clusterctl web --local", accesscalls.LoginLinkMinutes)
	return nil
}
