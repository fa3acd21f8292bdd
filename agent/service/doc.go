// Package service installs, starts and upgrades the systemd services that run once on
// each machine, such as the name server and the reader of containers' output.
//
// A [Service] declares one: its units, what activates it, and what an upgrade and the
// package's removal do to it. [Service.Ensure] writes the units below /run, where they last
// until the next boot, and starts the trigger. A service with a trigger has no process
// until it is needed.
//
// Package catalog has the list of all services. clusterd service list prints it for the
// package's scripts and for doctor. To add a service:
//
//  1. Write a package with a function that returns its Service, with Run set and
//     ExecStart=[RunCommand] in its unit.
//  2. Add that function to catalog.All.
//
// clusterd then installs the service when it starts, unless it is OnDemand, and systemd runs it as a process of
// its own. The previous release doesn't know a new service, and exits with code 2. For a
// downgrade, its units must then stop for good, as those of a [Relay] do.
//
// The units of package fence are neither in the list nor installed by Ensure: only the
// units that need them may start them, and restarting or removing them would stop those units.
// Nor is clusterd-tunnel.service in the list, which must run on through an upgrade.
package service
