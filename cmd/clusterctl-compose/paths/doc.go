// Package paths decides what becomes of the paths beside a compose file that services mount.
//
// A compose file does not say whether ./x is data or configuration: most authors leave out :ro.
// [Decide] tells them apart by the mounts and by what is there. Data becomes a volume that belongs
// to the path, and configuration travels with the units as files.
//
// It reads the local files, and leaves it to package convert to write the mounts.
//
// A path that already has its volume keeps it. /config counts as data, since many images write there. A
// project's .env is never sent as part of a directory.
package paths
