package cli

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/ssh/sshmux"
	"github.com/clusterd/clusterd/registry/api"
)

func isSSH(endpoint string) bool { return strings.HasPrefix(endpoint, "ssh://") }

// withSecondTries repeats the first ssh endpoints at the end. Among several, each is given up
// soon, and may only have been slow.
func withSecondTries(endpoints []string) []string {
	const triesMax = 2 // a cluster that is down costs a long timeout for each
	if len(endpoints) == 1 {
		return endpoints
	}
	again := slices.DeleteFunc(slices.Clone(endpoints), func(e string) bool { return !isSSH(e) })
	return slices.Concat(endpoints, again[:min(len(again), triesMax)])
}

// tunnelsOfClient returns [api.Options.Tunnel] for one client. pins has the cluster that an
// endpoint must belong to, if any.
func (p *Program) tunnelsOfClient(hasOthers bool, pins map[string]string) func(string, api.SSHCommand) api.Tunnel {
	var firstTries []*sshmux.Tunnel
	return func(endpoint string, command api.SSHCommand) api.Tunnel {
		first := p.sharedTunnel(endpoint, command, hasOthers)
		if !slices.Contains(firstTries, first) {
			firstTries = append(firstTries, first)
			return pinnedTunnel{first, endpoint, pins[endpoint]}
		}
		patient := p.sharedTunnel(endpoint+" again", command, false)
		isNeeded := func() bool { return first.HasTimedOut() && !slices.ContainsFunc(firstTries, (*sshmux.Tunnel).IsOpen) }
		return secondTry{pinnedTunnel{patient, endpoint, pins[endpoint]}, isNeeded}
	}
}

func (p *Program) sharedTunnel(key string, command api.SSHCommand, hasOthers bool) *sshmux.Tunnel {
	if p.tunnels == nil {
		p.tunnels = map[string]*sshmux.Tunnel{}
	}
	if p.tunnels[key] == nil {
		p.tunnels[key] = sshmux.Through(command, hasOthers)
	}
	return p.tunnels[key]
}

// secondTry is a login with the long timeout.
type secondTry struct {
	api.Tunnel
	isNeeded func() bool
}

func (t secondTry) Open(ctx context.Context) error {
	if !t.isNeeded() { // the client leaves this kind of error out of its report
		return &api.Problem{Status: http.StatusMisdirectedRequest, Exit: api.ExitRefused, Message: "no second try is needed"}
	}
	return t.Tunnel.Open(ctx)
}

// pinnedTunnel opens only to a machine of one cluster.
type pinnedTunnel struct {
	api.Tunnel
	endpoint string
	cluster  string // empty: any
}

func (t pinnedTunnel) Open(ctx context.Context) error {
	if t.cluster == "" || api.IsTLSOverSSH(t.endpoint) { // the CA names the cluster
		return t.Tunnel.Open(ctx)
	}
	client, err := api.DialWith(t.endpoint, api.Options{Cluster: t.cluster, Tunnel: func(string, api.SSHCommand) api.Tunnel { return t.Tunnel }})
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := client.Version(ctx); err != nil { // it is a guess: its refusal must not hide that the cluster is down
		return &api.Problem{ID: api.NotReached, Exit: api.ExitNoAnswer, Message: strings.TrimPrefix(err.Error(), "connect to "+t.endpoint+": ")}
	}
	return nil
}
