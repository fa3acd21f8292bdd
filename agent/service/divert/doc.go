// Package divert lets a TCP route have a login port at the floating addresses of the ingress.
//
// The kernel gives a port of one address to no second socket while sshd listens on all addresses. So a NAT
// rule leads these connections to [ingress.DivertedPort], where the proxy asks the kernel for the port
// that was called. The machine's own addresses are never touched.
//
// The [Controller], in clusterd, writes an [Order]. clusterd-ingress-divert.service has the privilege to
// make the rules, and puts them back after a firewall has flushed them. It runs only while there is an order.
package divert
