// Package grants answers the calls of package registry/calls/appcalls: it keeps the records of the ports,
// volumes and secrets that an admin has given to a set, and of the set's limits.
//
// It stops no unit. Units are checked against these records when they are applied and placed.
package grants
