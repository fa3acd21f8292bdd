// Package network controls overlay networks. [Controller] gives out their addresses, as package subnet
// plans them. [Overlays] keeps each network's unit on the machines of its members.
package network
