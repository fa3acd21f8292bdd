// Package volumecmd has the command volume, with its subcommands.
package volumecmd
