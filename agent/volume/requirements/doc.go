// Package requirements checks whether a machine has what replicated volumes need: the programs of btrfs,
// and a kernel with btrfs and loop devices.
//
// It only reads files, so that clusterctl doctor can use it without the code that runs a pool.
package requirements
