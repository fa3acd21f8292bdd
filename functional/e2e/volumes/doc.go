// Package volumes tests local data: volumes and state directories, their moves, snapshots, owners
// and free space.
package volumes
