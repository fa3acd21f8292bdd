package admission

import (
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/machines"
	"github.com/clusterd/clusterd/registry/server/route"
)

// Keys are the cluster's secrets, as far as this machine holds them.
type Keys struct {
	Authority, PeerAuthority *pki.Authority
	GossipKey                []byte
	KeyPrefix                string // of the cluster's records in etcd
}

type handlers struct {
	machines.Remover
	Keys
}

// Routes are the calls that issue tokens and certificates.
func Routes(remover machines.Remover, keys Keys) []route.Route {
	h := handlers{remover, keys}
	return []route.Route{
		route.JSON(api.CreateTokenCall, h.createToken),
		route.JSON(api.JoinCall, h.join),
		route.JSON(api.RenewCall, h.renew),
		route.JSON(api.ControlCredentialsCall, h.controlCredentials),
	}
}
