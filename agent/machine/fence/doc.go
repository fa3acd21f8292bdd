// Package fence ends units with Fencing=lease on a machine that can't reach its
// cluster, before they start elsewhere.
//
// They are bound to cluster-lease.service. A file holds the time until which that may run, and
// [Switch.Feed] moves this time forward each time the cluster has acknowledged that the machine is
// alive. When nobody does, since clusterd is dead, hung or cut off, the service ends by itself, or
// by systemd's watchdog if it hangs, too. systemd then stops all that is bound to it, and what is
// still there a little later is killed. None of that needs clusterd.
//
// A unit starts only while that service may run, and with a permission ([Switch.Allow]) that
// is taken back when the unit has gone elsewhere meanwhile. So it also doesn't start by a
// timer, or by hand, on a machine where it no longer belongs.
//
// A unit whose volumes have a standby is granted: it is bound to cluster-lease-volumes.service instead,
// whose [Freezer] also counts the standbys' promises ([Leases]). Its deadline is shorter, and it is
// frozen then, to be thawed if the machine is still the holder when a lease returns.
//
// Timers go on, but cluster-timers.service keeps what they start from starting for as long
// as the machine is out of touch, and then starts what fell due. See [Switch.KeepTimer].
//
// Afterwards, [Switch.Conclude] has the cause and duration, and a [Reporter] tells the cluster.
//
// The engine decides when a unit may start elsewhere, by [registry.Fencing].
package fence
