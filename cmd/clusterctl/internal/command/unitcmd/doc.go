// Package unitcmd has the commands that change units in the cluster, and those that check or preview a
// change. It reads their flags and arguments. Package workflow carries out apply, and package update
// sends the changes of the other commands.
package unitcmd
