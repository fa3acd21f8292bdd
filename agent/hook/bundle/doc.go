// Package bundle is the hook that writes the files that were submitted with a unit file.
//
// They are kept in a directory named after that file's hash, which is complete or absent. It is
// written when the unit file is fetched, so before any unit can have it. Package unit/bundle
// says how a unit file lists them.
package bundle
