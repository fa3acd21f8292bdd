// Package hostroutes writes and reads the routes in a machine's record, which overlay networks avoid.
//
// Package agent/machine lists the kernel's routes, and engine/controller/network/subnet chooses the blocks.
package hostroutes
