// Package locks ends the locks that operations have put on this machine's volumes.
//
// The leader sets a lock with a call, but never removes one: the machine does, as soon as the
// registry no longer lists it. So no lock outlives a lost leader or a restored registry.
package locks
