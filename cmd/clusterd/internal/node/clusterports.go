package node

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/agent/machine/gossip"
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/cmd/clusterd/internal/identity"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func clusterPorts(runDir string) network.ClusterPorts {
	return network.ClusterPorts(filepath.Join(runDir, filepath.Base(string(network.SystemPorts))))
}

// portAdmitter keeps the list of the machines that may call this machine's published ports.
type portAdmitter struct {
	ports   network.ClusterPorts
	id      *identity.Store
	gossip  *gossip.Gossip
	changed <-chan struct{} // signals a change of the gossip's members
	log     *slog.Logger
}

// admitMachines lets the cluster's machines call the published ports that obey the firewall. One that has
// left the gossip stays admitted until it is removed, since its units may still run.
func (a portAdmitter) admitMachines() {
	all := a.ports.Machines()
	removed, _ := a.id.PKI.ReadRevoked(pki.RemovedMachines, a.id.Cluster) // the API reports a damaged file
	maps.DeleteFunc(all, func(id string, _ network.Address) bool { return removed[id] != time.Time{} })
	for id, hostPort := range a.gossip.Addresses() {
		host, _, _ := net.SplitHostPort(hostPort)
		if address, err := network.ParseAddress(host); err == nil { // the firewall itself decides on IPv6
			all[string(id)] = address
		}
	}
	if err := a.ports.SetMachines(all); err != nil {
		a.log.Warn("other machines may not reach published ports", "error", err)
	}
}

// run calls admitMachines after the gossip has changed, and otherwise each minute: a machine
// may be removed long after it has left.
func (a portAdmitter) run(ctx context.Context) {
	for minutes := time.Tick(time.Minute); ; {
		a.admitMachines()
		select {
		case <-ctx.Done():
			return
		case <-minutes:
		case <-a.changed:
			backoff.Sleep(ctx, 100*time.Millisecond) // many machines may join at once
		}
	}
}
