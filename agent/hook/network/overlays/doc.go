// Package overlays is the hook that puts a machine on the overlay networks whose units it has.
//
// It follows the networks' views from a control machine, records in tunnels/<machine> which machine subnets
// the machine holds, and then writes the files of package agent/network/overlay. If a network's addresses
// are in use on the machine, it records a refusal instead. As a [hook.Router] it gives the agent
// the addresses of members, which it reads from nsrun's records.
//
// It changes nothing in the kernel: clusterd-overlay.service and nsrun do that.
package overlays
