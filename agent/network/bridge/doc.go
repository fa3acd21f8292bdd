// Package bridge puts into the kernel what package network decides: the bridge,
// the cables of containers, the table of rules. [Up] connects a container,
// [Reconcile] removes what is left of those that have ended, and [Watch] repairs the
// rules after a firewall reload. They speak netlink and need no other program.
// nsrun-network is made of them; nsrun itself stays
// clear of what this package imports.
//
// The rules in other firewalls' forward chains are omitted where a rule of that chain, or of one that
// it jumps to, already allows traffic by the bridge's name. Names in concatenations, and in chains
// that only a verdict map leads to, are not seen. Output chains and tables that another process owns
// are never changed. If a chain refuses a rule, the container starts with a warning, and the rule is
// retried.
package bridge
