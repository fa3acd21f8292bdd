// Package owned makes nftables tables that no firewall reload can remove.
//
// Such a table belongs to a connection: "nft flush ruleset" skips it, and the kernel removes it
// when the connection is closed. Its chains and rules are the caller's.
package owned
