// Package controlplane inspects and disturbs the control machines: the members of the cluster
// store, the leaders, certificates, addresses and metrics.
package controlplane
