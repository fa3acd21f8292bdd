// Command nsrun-network connects containers to the machine's bridge and removes
// what is left of those that have ended. nsrun calls it for containers on the
// bridge only, because its imports would make every start slower.
package main
