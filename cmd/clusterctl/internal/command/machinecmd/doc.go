// Package machinecmd has the commands for machines: list-machines, doctor, and machine with its
// subcommands.
package machinecmd
