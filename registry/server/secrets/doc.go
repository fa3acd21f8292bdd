// Package secrets sets and removes secrets, and gives machines those of their units.
//
// It also decides which set a secret belongs to, and who may change it. The engine takes back a
// value with which a unit fails.
//
// Sealing is left to package secret, and the new versions of units to package apply.
//
// A new value never changes a secret's set. These rules keep a deployer from giving a value to another
// set's unit. A secret can't be created for a set while a unit outside the set names it, since that unit
// may be using the machine's credential store. While such a unit uses the secret, only an operator can
// change it. A deployer can't create the secret of backups, one that a grant or a declared middleware
// names, or one with the prefix of another set that was applied with --as.
package secrets
