// Package admission lets machines into the cluster, and issues their certificates: join tokens,
// joining, renewal, and the keys for a new control machine.
//
// The certificates of people are listed and revoked by package operators.
package admission
