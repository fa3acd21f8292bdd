// Package volume is what the cluster does with a machine's named volumes: it knows which
// there are, which units' containers have them and how large they are, and it copies them
// between machines.
//
// [Store.Survey] and [Store.FreeSpace] say beforehand whether a copy can succeed. [Store.Send]
// writes a volume as a tar archive, and [Store.Take] unpacks it into a partial copy, which
// becomes the volume once its checksums match. An interrupted partial copy is listed like a
// volume, and the next attempt continues it.
//
// [Store.Export] and [Store.Import] do the same with ordinary tar archives, for users.
//
// Package store decides where volumes are, and makes them.
//
// A copy between machines keeps sparse files sparse, and their holes add no transfer time. An export omits
// sockets and writes holes as zeros; an import turns zeros into holes. An import leaves the volume as it
// was if the archive is incomplete or malformed, if a path leads out of the volume, or if the disk fills.
package volume
