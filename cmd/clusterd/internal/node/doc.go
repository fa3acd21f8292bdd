// Package node runs one machine's part in the cluster. [Run] connects the packages that do the
// work, and tells systemd how it goes.
//
// Every machine runs the API, gossip and the agent. An ordinary machine reaches the registry
// through a gate. A control machine also runs the gate and an engine candidate, over its own
// etcd member or an outside etcd. Each role starts its activities from a list of tasks.
//
// The etcd member's life cycle is package member's, and certificates are package identity's.
package node
