package admission

import (
	"cmp"
	"net"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

func (h handlers) createWorkerToken(r *handler.Request, request api.TokenRequest) (*api.TokenReply, error) {
	return h.makeToken(r, request.TTL, true)
}

func tokenKey(secret string, forWorker bool) string {
	if forWorker {
		return registry.WorkerTokenKey(pki.SecretHash(secret))
	}
	return registry.TokenKey(pki.SecretHash(secret))
}

func admitsWorker(token registry.Record) bool {
	return strings.HasPrefix(token.Key, registry.WorkerTokenKey(""))
}

// mayJoinAsWorker refuses a worker that could be taken for another machine. That includes a removed
// one: units and settings may still name its id, and a join would make its certificate valid again.
func mayJoinAsWorker(p *status.Snapshot, request api.JoinRequest) error {
	_, registered := p.View.Get(registry.MachineKey(request.Machine))
	_, removed := p.View.Get(registry.RemovedKey(request.Machine))
	if registered || removed {
		return api.Refused("join: machine id %s is or was in the cluster, and a worker replaces no machine; give this machine a new id: %s", request.Machine, api.OwnIdentity)
	}
	if net.ParseIP(request.Hostname) != nil {
		return api.BadRequest("join: the host name %s is an address, and a worker needs a name; set one with hostnamectl", request.Hostname)
	}
	const taken = "join: another machine has the %s %s, and a worker replaces no machine; change it here, or remove that machine first: clusterctl machine remove %s"
	for m := range registry.Under[registry.MachineID](p.View, registry.MachinesPrefix) {
		switch other := p.Machine(m).Record; {
		case strings.EqualFold(other.GetHostname(), request.Hostname):
			return api.Refused(taken, "host name", other.GetHostname(), m)
		case net.ParseIP(other.GetAddress()).Equal(net.ParseIP(request.Address)):
			return api.Refused(taken, "address", other.GetAddress(), m)
		}
	}
	return cmp.Or(checkRemovedNames(p.View, request.Hostname), checkPins(p.View, request))
}

// checkRemovedNames refuses the host name of a removed machine. Units may still name
// it, and would bring their secrets to the worker.
func checkRemovedNames(view registry.View, hostname string) error {
	for _, mark := range status.RemovedMachines(view) {
		if strings.EqualFold(mark.GetHostname(), hostname) {
			return api.Refused("join: %s is the host name of a removed machine, which no worker can have; "+
				"set another host name with hostnamectl, or join with an ordinary token", hostname)
		}
	}
	return nil
}

// checkPins refuses a worker that would match MachineID= with another machine's id, whole or shortened.
func checkPins(view registry.View, request api.JoinRequest) error {
	const meant = "join: MachineID=%s means machine %s, and a worker replaces no machine; %s"
	short := strings.TrimRight(request.Machine.Short(), ".")
	for _, prefix := range []string{registry.MachinesPrefix, registry.SettingsPrefix} { // the second has removed machines
		for key := range registry.Under[string](view, prefix) {
			switch id, _, _ := strings.Cut(key, "/"); {
			case strings.HasPrefix(id, request.Hostname):
				return api.Refused(meant, request.Hostname, id, "set another host name with hostnamectl")
			case strings.HasPrefix(id, short):
				return api.Refused(meant, short, id, "give this machine a new id: "+api.OwnIdentity)
			}
		}
	}
	return nil
}
