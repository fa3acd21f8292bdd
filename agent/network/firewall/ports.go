package firewall

import "fmt"

// Port is a port on which a machine is called from outside.
type Port struct {
	Number   uint16
	Protocol string // tcp or udp
	Use      string // for people
}

// String writes the port as ufw and firewalld do: 7421/tcp.
func (p Port) String() string { return fmt.Sprintf("%d/%s", p.Number, p.Protocol) }

// Service is a group of ports that are opened together, since they have the same callers.
type Service struct {
	Name  string // of the ufw application and of the firewalld service
	Title string
	Ports []Port
}

// Cluster returns the default ports on which machines call each other.
func Cluster() Service {
	return Service{Name: "clusterd", Title: "Traffic between the machines of a cluster", Ports: []Port{
		{7421, "tcp", "the API"},
		{7422, "tcp", "the gate to the cluster store"},
		{7423, "tcp", "etcd's members"},
		{7424, "tcp", "gossip"},
		{7424, "udp", "gossip"},
		{7425, "udp", "overlay networks"},
		{7427, "tcp", "replicated volumes"},
		{7428, "tcp", "calls of the ingress to units"},
	}}
}

// Ingress returns the default ports on which visitors call the ingress.
func Ingress() Service {
	return Service{Name: "clusterd-ingress", Title: "The websites of a cluster", Ports: []Port{
		{80, "tcp", "the ingress, HTTP"},
		{443, "tcp", "the ingress, HTTPS"},
	}}
}

// Services returns the whole table.
func Services() []Service { return []Service{Cluster(), Ingress()} }
