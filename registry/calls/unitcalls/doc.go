// Package unitcalls declares the API calls about single units: dry runs, published ports, and the lease
// of a one-off unit.
//
// Each subject has a file. The handlers are below registry/server.
package unitcalls
