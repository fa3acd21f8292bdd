// Package published is the hook that tells the rules for containers which units' ports are open to all,
// although they have no address.
//
// It only writes [network.ClusterPorts]. nsrun-network reads that, and follows its changes.
package published
