// Package ingressstatus describes the ingress in a [status.Snapshot].
//
// [Machines] are those that run its proxy, [Backends] validates the addresses and ports that machines
// report for routed units, and [Sites] finds the sites in trouble. The table of routes is made by the API server.
package ingressstatus
