// Package escape keeps the text of users, units and images from acting on a terminal.
//
// A command's output goes through a [Writer], which makes control characters visible. The
// command marks its own escape sequences, such as colours, with [Own].
//
// The package doesn't know which output has to arrive byte for byte; the commands decide that.
package escape
