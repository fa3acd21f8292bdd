// Package provision gives a cluster what a set needs before its release: secrets, the first content
// of volumes, and networks that it shares with other sets.
package provision
