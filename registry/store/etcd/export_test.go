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

// ElectWithoutPause asks for the election at every moment of the member's start.
func (m *Member) ElectWithoutPause() { m.electSoleVoter(0) }

// HasReplayed is the condition for that election.
func (m *Member) HasReplayed() bool { return hasReplayed(m.ID()) }
