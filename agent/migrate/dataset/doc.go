// Package dataset converts the directory of a replicated volume's copy; see package migrate.
//
// It has no stamp: a pool may be attached at any time, and the dataset's own state shows whether
// there is work.
package dataset
