// Package atomicfile replaces files in one step: a reader sees the old content or the
// new, never a part. It writes a temporary file and renames it.
//
// Temporary names begin with a dot and end in .new, so that those who list a directory can
// skip them. The directory must exist.
//
// [Write], [WritePublic] and [WritePrivate] are for files that a boot discards or repairs. All
// other functions wait for the disk, and are for results that are reported as done.
package atomicfile
