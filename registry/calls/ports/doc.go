// Package ports declares the calls for the ports that a running container has published. Only its
// machine knows those that it has chosen itself; the registry has none.
package ports
