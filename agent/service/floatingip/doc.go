// Package floatingip keeps a floating address on this machine, and makes its neighbours send to it.
//
// [Hold] is the process of nsrun-address@.service. It adds the address, puts it back whenever it is
// lost, and announces it: several times at first, then every few seconds, and again after another
// host has claimed it. So when a partition heals, the holder that stays has the last word.
//
// The engine decides which machine has an address. A holder gives way to another only once it is told to
// stop, or while its machine is cut off from the cluster.
//
// The address is added as a deprecated /32 or /128, without duplicate address detection, so that it
// never becomes the source of the machine's outgoing connections.
package floatingip
