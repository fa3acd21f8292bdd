// Package network controls overlay networks. [Controller] gives out their addresses, as package subnet
// plans them. [Overlays] keeps each network's unit on the machines of its members.
//
// After a restore, machines report the addresses that they use, and these are recorded before new ones
// are given out. A machine that has not reported may hold any machine subnet, so no new machine subnet or block is
// given out until it reports, is removed or is confirmed dead. Machines keep their machine subnets meanwhile, and
// can start members. A report counts only if the backup has a machine subnet for that machine, or a control machine
// has signed the slice. So a compromised machine can return to a network on which it once had a machine subnet,
// and attract a member that runs nowhere else.
//
// A guest is an ingress machine that runs no member of a network. It gets only a spare slice.
// Placement does not prefer guests, and no update, release or drain waits for one.
package network
