// Package peercert makes the TLS handshake between etcd members fail if one of them is below the
// other's floor.
//
// Each release from 0.5 on has an authority of its own, whose key follows from that of the cluster's
// peer authority. A program trusts the peer authority, and those of all releases up to its own. A
// member shows a certificate from the authority of its floor; without a floor, from the peer authority.
// Both sides of a connection verify the other's certificate, so an older program can neither call such
// a member nor answer it. That includes 0.1 to 0.4, which trust only the peer authority.
//
// The floor is in the certificate because etcd reads that file at each handshake, whereas its rules
// for peers are fixed at its start. The file is also in force after a restart, before there is a quorum.
//
// A TLS server lists the authorities that it trusts, and so names its number: see [Ask].
//
// This guards against a mistake, not against an attacker: each control machine has all these keys.
package peercert
