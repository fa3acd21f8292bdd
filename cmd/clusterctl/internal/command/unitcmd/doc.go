// Package unitcmd has the commands that change units in the registry, and those that check or
// preview a change. The plan of apply comes from package deploy; package await waits for the
// result.
package unitcmd
