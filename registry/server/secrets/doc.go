// Package secrets sets and removes secrets, and gives machines those of their units.
//
// Sealing is left to package secret, and the new versions of units to package apply.
package secrets
