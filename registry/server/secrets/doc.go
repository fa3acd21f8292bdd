// Package secrets sets and removes secrets, and gives machines those of their units.
//
// It also decides which set a secret belongs to, and who may change it. The engine takes back a
// value with which a unit fails.
//
// Sealing is left to package secret, and the new versions of units to package apply.
package secrets
