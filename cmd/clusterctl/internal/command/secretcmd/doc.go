// Package secretcmd has the command secret, with its subcommands.
package secretcmd
