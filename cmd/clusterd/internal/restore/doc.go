// Package restore brings a cluster back that has lost its control machines: [Restore] from a
// backup when all are lost, [Recover] from the data of one that is left. Both raise the
// registry's epoch, by which the other machines recognise the later registry.
//
// The format of a backup is package registry/store/backup's. Asking the user is left to the caller.
package restore
