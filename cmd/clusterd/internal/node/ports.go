package node

import (
	"github.com/clusterd/clusterd/agent/network"
	"github.com/clusterd/clusterd/registry/calls/unitcalls"
	"github.com/clusterd/clusterd/unit"
)

// publishedPorts reads the ports of a unit's running containers.
func (d *daemon) publishedPorts(name unit.Name) (all []unitcalls.PublishedPort, _ error) {
	containers, err := d.containers.List()
	if err != nil {
		return nil, err
	}
	for _, c := range containers {
		if c.Unit != string(name) || !c.Running() {
			continue
		}
		dir, err := network.Open(network.RunDir)
		if err != nil {
			return nil, err
		}
		record := dir.Find(c.ID)
		if record == nil {
			continue // it has no network of its own
		}
		for _, f := range record.Ports {
			for _, host := range f.Hosts(network.ServesIPv6()) {
				all = append(all, unitcalls.PublishedPort{Address: host, Port: f.Port, Inside: f.Inside, Protocol: f.Protocol})
			}
		}
	}
	return all, nil
}
