// Package outdated is the controller that gives a machine nothing new while its clusterd is too old
// for the cluster; see [version.IsOutdated]. Such a machine has missed an upgrade, or was downgraded,
// and might misread a new definition.
//
// It describes the machine to placement, which then chooses it for no unit and no standby copy. The
// machine's units stay, and can be stopped and restarted. A new version of such a unit goes to
// another machine, or waits. Overlay networks still get their new versions, because the units that
// stay depend on them.
//
// It reads no unit while no machine is outdated.
package outdated
