// Package containers is the hook that makes a unit's container last as docker's does.
//
// It writes the settings of package continuity, which nsrun carries out. A unit with a kept host
// name, on which its data may depend, gets that name in place of the usual one. The hook also has a
// compose service's writable layer removed when the unit has left.
package containers
