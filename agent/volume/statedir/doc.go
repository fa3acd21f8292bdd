// Package statedir puts a volume in the place of a plain service's StateDirectory=.
//
// A service of its own, the mounter, binds the volume to the directory while a unit needs it. The
// mount is the machine's, so systemd sets the owner and the mode as it does for any directory, and the
// unit's process stays its direct child. [Dirs.Users] shows such units to the code that must know
// whether a volume is in use.
//
// Package agent/hook/volumes/statemount decides which units get the mounter. The replicator copies a
// directory's data into the pool.
package statedir
