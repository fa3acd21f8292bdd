// Package containers is the hook that makes a unit's container last as docker's does.
//
// It writes the settings of package continuity, which nsrun carries out. It keeps the random host
// name of a container that an older nsrun has started, and has a compose service's writable layer
// removed when the unit has left.
package containers
