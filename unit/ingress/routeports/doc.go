// Package routeports finds the ports of its machine that a service needs because its routes lead there.
//
// A file does not say who listens on such a port. Usually the service does, but several units may also
// lead to one web server of the machine, and released clusters place those together. So placement only
// avoids the port's other users, unless the claim is exclusive.
package routeports
