// Clusterctl is the operator's program: it hands unit files to the cluster, changes what units
// should do, and shows what they did. Run `clusterctl help` for its commands.
//
// This package has the table of commands, help and completion. The commands are in the packages
// below it, by subject; package cli has what they share. They see the cluster through package
// registry/api. Package registry/apps/deploy plans an apply and judges whether a change is done.
package main
