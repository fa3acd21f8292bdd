package convert

import (
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
)

// dnsServers listen on port 53 of all addresses unless they are configured otherwise.
var dnsServers = []way{{"pihole/pihole adguard/adguardhome technitium/dns-server coredns dnsmasq blocky", publishDNS}}

const publishDNS = "let it listen on the machine's own address only, or replace network_mode with ports"

// sharedPorts warns of ports that the cluster's own services may have on a machine.
func (nw networking) sharedPorts() {
	isWeb := func(p types.ServicePortConfig) bool {
		return p.Protocol != "udp" && (p.Published == "80" || p.Published == "443")
	}
	isDNS := func(p types.ServicePortConfig) bool { return p.Target == 53 }
	switch {
	case nw.NetworkMode == "host":
		if wayFor(&nw.ServiceConfig, dnsServers, "") != "" || slices.ContainsFunc(nw.Ports, isDNS) {
			nw.p.warn(nw.at("network_mode"), "a DNS server can't listen on all addresses, since the cluster's name server has port 53 on three local ones", publishDNS)
		}
	case nw.NetworkMode != "none" && slices.ContainsFunc(nw.Ports, isWeb):
		nw.p.warn(nw.at("ports"), "with port 80 or 443, the service runs only on a machine without the ingress",
			"if you use the ingress, write Route in x-cluster instead, or leave a machine out with clusterctl ingress enable --machines")
	}
}
