// Package apps has real applications for the lab tests, and the means to judge them.
//
// Each directory is a compose project, or has one unit file.
// [Image] builds the stand-ins for its images, a [Judge]
// writes and reads through its own client, and a [Ledger] says which writes it must still have.
// A [Comparison] sets the cluster's verdict against the client's.
//
// The steps that the applications go through are in functional/e2e/applications; see README.md.
package apps
