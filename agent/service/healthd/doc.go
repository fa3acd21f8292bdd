// Package healthd runs the health checks of all containers of a machine, each when it is
// due, and reports what changed.
//
// A container with a check has a file in one directory: see store.Health. Checker
// watches that, so nobody has to tell it about a container, and an idle one costs nothing but
// its checks. What it finds out it writes there, and the next keeper goes on from that.
package healthd
