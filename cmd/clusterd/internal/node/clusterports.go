package node

import (
	"context"
	"maps"
	"net"
	"path/filepath"
	"time"

	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/backoff"
)

func (d *daemon) clusterPorts() network.ClusterPorts {
	return network.ClusterPorts(filepath.Join(d.RunDir, filepath.Base(string(network.SystemPorts))))
}

// admitMachines lets the cluster's machines call the published ports that obey the firewall. One that has
// left the gossip stays admitted until it is removed, since its units may still run.
func (d *daemon) admitMachines() {
	dir := d.clusterPorts()
	all := dir.Machines()
	removed, _ := d.id.PKI.ReadRevoked(pki.RemovedMachines, d.id.Cluster) // the API reports a damaged file
	maps.DeleteFunc(all, func(id string, _ network.Address) bool { return removed[id] != time.Time{} })
	for id, hostPort := range d.gossip.Addresses() {
		host, _, _ := net.SplitHostPort(hostPort)
		if address, err := network.ParseAddress(host); err == nil { // the firewall itself decides on IPv6
			all[string(id)] = address
		}
	}
	if err := dir.SetMachines(all); err != nil {
		d.log.Warn("other machines may not reach published ports", "error", err)
	}
}

// followMachines calls admitMachines after the gossip has changed, and otherwise each minute: a machine
// may be removed long after it has left.
func (d *daemon) followMachines(ctx context.Context) {
	for minutes := time.Tick(time.Minute); ; {
		d.admitMachines()
		select {
		case <-ctx.Done():
			return
		case <-minutes:
		case <-d.machinesChanged:
			backoff.Sleep(ctx, 100*time.Millisecond) // many machines may join at once
		}
	}
}
