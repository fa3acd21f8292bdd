package webcmd

import (
	"context"
	"net"

	"github.com/clusterd/clusterd/cmd/clusterctl/web"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/accesscalls"
	"github.com/clusterd/clusterd/registry/calls/rpc"
)

// publishedPort is in the unit's own network namespace.
const publishedPort = "8080"

// servePublished is the program of the page's unit. Its client leads to [accesscalls.WebSocketName].
func servePublished(ctx context.Context, client *api.Client, host string, run web.Run) error {
	listener, err := net.Listen("tcp", ":"+publishedPort)
	if err != nil {
		return err
	}
	return serve(ctx, listener, web.Config{Origin: "https://" + host, Sessions: clusterSessions{client}, Run: run})
}

// clusterSessions is the [web.Sessions] that leaves all judgement to clusterd, which checks the token at each call.
type clusterSessions struct{ client *api.Client }

func (s clusterSessions) Redeem(ctx context.Context, code string) (string, error) {
	begun, err := rpc.Do(ctx, s.client.WithToken(code), accesscalls.BeginSessionCall, api.None{})
	return begun.Token, err
}

func (s clusterSessions) Client(token string) (*api.Client, error) {
	return s.client.WithToken(token), nil
}

func (s clusterSessions) End(ctx context.Context, token string) error {
	return rpc.Send(ctx, s.client.WithToken(token), accesscalls.EndSessionCall, api.None{})
}
