// Package access tests who may do what: roles, access over SSH, and what a worker or a deployer
// never gets. It also checks that the tests leave the host's own cluster alone.
package access
