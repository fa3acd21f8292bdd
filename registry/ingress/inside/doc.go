// Package inside decides which names lead containers to the ingress, and which of them allow= admits.
//
// A control machine publishes the routed names and the ingress machines under [HostsName] and
// [MachinesName], and a machine's name server judges each query with [Judge].
package inside
