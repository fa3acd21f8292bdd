// Package setup enables and disables the ingress, and describes its machines.
//
// It checks an operator's settings, and writes the record cluster/ingress and the unit of the
// floating addresses. The machines act on the record by themselves. Routes are the subject of
// package routes, and certificates that of package certificates.
package setup
