package oracle

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/clusterd/clusterd/functional/harness/oracle/containerview"
)

// portsMax is how many published ports of a service are tried.
const portsMax = 12

// member is a project in a batch.
type member struct {
	*Project
	Result
	// port is where each service's probe listens. It is unique in the batch, since services may share a network stack.
	port map[string]int
	// moved has other numbers for the published ports that an earlier member has taken.
	moved map[string]string
	// hostNames has the host names that containers had after each step.
	hostNames map[hostName]bool
}

type hostName struct {
	step          Step
	service, name string
}

// keepsHostName says whether a container has a host name that its service had before a step.
func (m *member) keepsHostName(step Step, service, name string) bool {
	m.hostNames[hostName{step, service, name}] = true
	created := Up
	if step == Reboot {
		created = Update
	}
	return m.hostNames[hostName{created, service, name}]
}

func newMembers(projects []*Project) (all []*member) {
	next, taken := 21000, map[string]*Project{}
	for _, p := range projects {
		m := &member{Project: p, Result: Result{History: History{}}, port: map[string]int{}, moved: map[string]string{}}
		m.hostNames = map[hostName]bool{}
		for _, s := range p.services() {
			m.port[s.Name] = next
			next++
			for _, port := range s.Ports {
				if owner := taken[port.Published]; owner == nil {
					taken[port.Published] = p
				} else if owner != p && isFixed(port) {
					m.moved[port.Published] = strconv.Itoa(next)
					next++
				}
			}
		}
		all = append(all, m)
	}
	return all
}

func isFixed(port types.ServicePortConfig) bool {
	number, _ := strconv.Atoi(port.Published)
	return number > 0
}

// triedPorts returns the published ports of a service that are called.
func triedPorts(s types.ServiceConfig) []types.ServicePortConfig {
	ports := slices.DeleteFunc(slices.Clone(s.Ports), func(port types.ServicePortConfig) bool {
		return !isFixed(port) || s.NetworkMode == "host" || strings.Contains(port.HostIP, ":")
	})
	return ports[:min(len(ports), portsMax)]
}

func (m *member) identity(service string) string { return m.Name + "/" + service }

// question returns what the containers of a service are asked.
func (m *member) question(s types.ServiceConfig) containerview.Question {
	q := containerview.Question{Settings: settings(s)}
	for _, mount := range m.mounts(s) {
		q.Mounts = append(q.Mounts, containerview.Mount{Target: mount.target, OfMachine: mount.isOfMachine()})
	}
	for _, peer := range m.services() {
		call := func(kind, name string) {
			q.Calls = append(q.Calls, containerview.Call{Topic: containerview.Topic{Kind: kind, Subject: name, Peer: peer.Name},
				Network: "tcp", Address: fmt.Sprintf("%s:%d", name, m.port[peer.Name]), Identity: m.identity(peer.Name)})
		}
		for _, name := range m.names(peer, s) {
			if s.ExtraHosts[name] == nil { // that leads out of the project
				call("name", name)
			}
		}
		if s.ExtraHosts[peer.Name] == nil {
			call(containerview.Caller, peer.Name)
			call(containerview.Resolves, peer.Name)
		}
		for key := range peer.Networks {
			if peer.Name == s.Name {
				call("qualified name", peer.Name+"."+m.model.Networks[key].Name)
			}
		}
		if s.NetworkMode != "" || peer.NetworkMode != "" {
			call("name", "localhost")
		}
		if s.NetworkMode == "host" {
			q.Calls = append(q.Calls, m.portCalls(peer, "localhost", "localhost")...)
		}
		for name, addresses := range s.ExtraHosts {
			if slices.Equal(addresses, []string{"host-gateway"}) {
				q.Calls = append(q.Calls, m.portCalls(peer, name, name)...)
				q.Calls = append(q.Calls, m.callersOfPorts(peer, name)...)
				if peer.NetworkMode == "host" {
					call("name", name)
				}
			}
		}
	}
	return q
}

// names returns the names by which a caller may know a service.
func (p *Project) names(s, caller types.ServiceConfig) []string {
	names := []string{s.Name, cmp.Or(s.ContainerName, p.Name+"-"+s.Name+"-1"), s.Hostname}
	for _, network := range s.Networks {
		if network != nil {
			names = append(names, network.Aliases...)
		}
	}
	for _, link := range caller.Links {
		if target, alias, _ := strings.Cut(link, ":"); target == s.Name {
			names = append(names, alias)
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" || net.ParseIP(name) != nil })
}

// portCalls calls a service's published ports at a host, which the report calls by a title.
func (m *member) portCalls(s types.ServiceConfig, title, host string) (calls []containerview.Call) {
	for _, port := range triedPorts(s) {
		calls = append(calls, containerview.Call{Topic: containerview.Topic{Kind: "port", Subject: title + ":" + port.Published + "/" + port.Protocol, Peer: s.Name},
			Network: port.Protocol, Address: host + ":" + cmp.Or(m.moved[port.Published], port.Published), Identity: m.identity(s.Name)})
	}
	return calls
}

// callersOfPorts asks whom a service sees at its published ports. On an overlay network that depends
// on the placement, so only our own projects ask.
func (m *member) callersOfPorts(s types.ServiceConfig, host string) []containerview.Call {
	if m.foreign {
		return nil
	}
	calls := m.portCalls(s, host, host)
	for i := range calls {
		calls[i].Kind = containerview.Caller
	}
	return calls
}

func settings(s types.ServiceConfig) (topics []containerview.Topic) {
	ask := func(isSet bool, kind, subject string) {
		if isSet {
			topics = append(topics, containerview.Topic{Kind: kind, Subject: subject})
		}
	}
	limits := cmp.Or(cmp.Or(s.Deploy, &types.DeployConfig{}).Resources.Limits, &types.Resource{})
	ask(s.MemLimit+limits.MemoryBytes > 0, "mem_limit", "")
	ask(s.PidsLimit+limits.Pids > 0, "pids_limit", "")
	ask(s.CPUS > 0 || s.CPUQuota > 0 || limits.NanoCPUs > 0, "cpus", "")
	ask(s.CPUSet != "", "cpuset", "")
	ask(s.OomScoreAdj != 0, "oom_score_adj", "")
	ask(s.Ipc != "host", "shm_size", "")
	ask(s.StdinOpen, "stdin_open", "")
	ask(s.MacAddress != "", "address", s.MacAddress)
	ask(s.GetScale() == 1 && s.NetworkMode == "", "bind", s.Name) // docker shuffles the addresses of replicas
	for _, network := range s.Networks {
		if network != nil {
			ask(network.Ipv4Address != "", "address", network.Ipv4Address)
		}
	}
	for name, addresses := range s.ExtraHosts {
		ask(!slices.Contains(addresses, "host-gateway"), "extra_hosts", name)
	}
	for _, v := range s.Volumes {
		ask(v.Type == types.VolumeTypeVolume, "free space", v.Target)
	}
	for name := range s.Sysctls {
		ask(true, "sysctls", name)
	}
	for name := range s.Ulimits {
		ask(true, "ulimits", name)
	}
	for _, domain := range s.DNSSearch {
		ask(domain != ".", "dns_search", domain)
	}
	for _, option := range s.DNSOpts {
		ask(true, "dns_opt", option)
	}
	return topics
}
