// Package teardown takes back all that clusterd and nsrun have added to a machine's network.
//
// The services leave their links, routes and tables in place when they stop, so that containers
// outlive an upgrade. This package removes them when the product leaves the machine. The caller
// stops the services first.
package teardown
