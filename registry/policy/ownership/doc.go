// Package ownership decides which set a volume, network, name, secret, port, host or
// floating address belongs to.
//
// Volumes and secrets outlive their units, so they record their set, and ports are granted to a
// set. Networks and names belong to the sets whose units use them. A [Ledger] reads all that from
// a view of the registry, and judges what package unit/confine says a deployer's unit needs.
//
// A purge deletes only the data that a set has declared as its own: see [Declare]. No other set may
// mount that data as its own: see [Owners].
//
// Hosts and floating addresses are exclusive for operators, too: see [Claims].
//
// The package is pure: it returns guards and operations, and its callers commit them.
//
// A deployer can't take the names of systemd's and clusterd's own services, a hexadecimal name that could
// be an ID, or a name with the prefix of another set that was applied with --as. A refusal says that a
// name is taken, but not by whom. A change that takes a new name reads the files of all units, so it is
// slower in a large cluster; an update that keeps its names does not.
//
// Deleting the last copy of a volume frees its name, unless a unit of the set still names it. A volume
// that was named but never created keeps its owner until an admin removes the grant.
//
// A deployer may weaken nothing that protects data without the grant --may-unprotect: not the number of
// copies, MaxLoss=, the times, repository and retention of backups, or the options that confirm writes. A
// rollback is judged like any other change. A deployer needs a grant of the exact host name to take it
// from another set's wildcard, or if that host answers another set's auth=.
package ownership
