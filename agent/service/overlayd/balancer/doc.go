// Package balancer makes the service addresses of overlay networks lead to instances, and ends
// the flows of instances that are gone.
//
// The caller's machine translates a service address in an nftables table of its own, so no
// process is in the path. [Balancer.Apply] compares a description of that table with the one
// applied before, and sends the difference in one transaction. [Balancer.Run] loads the table
// again when somebody else has changed it, and compares the kernel's tracked flows with the
// networks whenever an instance has left. When a machine returns, it makes both ends of each connection
// with that machine find out whether the other still has it.
//
// The table also has the ports that the ingress may call, since they change with the instances.
//
// Isolation, and masquerade for calls that return to the caller itself, are in nsrun's table;
// routes and the tunnel are package overlayd's job.
//
// The process needs CAP_NET_ADMIN and CAP_NET_RAW, and sockets of AF_NETLINK and AF_INET.
//
// TCP connections continue when their instance becomes unhealthy or is withdrawn, and are reset when
// it is gone. UDP flows move to another instance in each of these cases. Idle connections are tracked
// for 5 days, and half-closed ones for an hour.
package balancer
