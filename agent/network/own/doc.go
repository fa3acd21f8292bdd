// Package own tells a machine's own addresses from floating ones and from those of containers and
// tunnels.
//
// The kernel's state alone decides, so all programs agree, also while clusterd is stopped: a
// floating address has the form that [AddFloating] gives it.
package own
