// Command clusterd is a machine's part in the cluster: the agent, gossip and the
// local API everywhere; on control machines also the etcd member, the gate, the
// engine candidate and the API's copy of the cluster's state.
//
// This package has the flags, the table of settings and the subcommands. The daemon is package
// node; init, join and operator call package identity; restore and recover call package restore.
package main
