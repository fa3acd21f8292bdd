// Package migrate converts the files that earlier releases have left on a machine, so that all
// other code knows only their present form.
//
// The conversions are a numbered list of steps. Each step finds out for itself whether it has work,
// can be repeated, and leaves files that the previous release reads, too. After a power cut it is
// simply run again. A stamp, written last, has the number of steps that need not be tried again.
//
// Files are converted by a program that may write them:
//
//   - clusterd calls [Files.AtStart] before its agent serves. It can only read nsrun's store, so it has a
//     separate service call [Files.Convert].
//   - nsrun also runs without clusterd, and calls [Files.ConvertOnce]. This package therefore
//     imports nothing that nsrun doesn't.
//   - Only the copy service mounts the pool, and it runs on while clusterd restarts. It calls package
//     dataset before it reads a dataset.
//   - The proxy replaces its saved table with the first one that it receives. No other process may
//     write that file, because it could undo a newer guard.
//
// To add a step, append it to the list. Package registry/migrate converts the cluster's records.
package migrate
