package etcd

import "github.com/clusterd/clusterd/registry"

// Leader is the machine whose member leads etcd, empty while there is none.
func (m *Member) Leader() registry.MachineID {
	leader := m.etcd.Server.Cluster().Member(m.etcd.Server.Leader())
	if leader == nil {
		return ""
	}
	return registry.MachineID(leader.Name)
}
