// Package volume is what the cluster does with a machine's named volumes: it knows which
// there are, which units' containers have them and how large they are, and it copies them
// between machines.
//
// [Store.Survey] and [Store.Room] say beforehand whether a copy can succeed. [Store.Send]
// writes a volume as a tar archive, and [Store.Take] unpacks it into a partial copy, which
// becomes the volume once its checksums match. An interrupted partial copy is listed like a
// volume, and the next attempt continues it.
//
// [Store.Export] and [Store.Import] do the same with ordinary tar archives, for users.
//
// Package store decides where volumes are, and makes them.
package volume
