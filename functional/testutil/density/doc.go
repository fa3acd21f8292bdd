// Density reports dense lines among those that differ from a commit:
//
//	go run ./functional/testutil/density COMMIT
//
// It reads the working tree, so uncommitted and untracked files count. A renamed file keeps its
// old lines, a line that was already dense may get other names, and generated files are left out.
// The exit code is 1 for findings, and 2 if the check could not be made. The manual's page
// "testing" has the rules.
//
// The linters for line length can't exempt a message, and ruleguard, which could express the other
// rules, must type-check the packages first. This program only parses the changed files.
package main
