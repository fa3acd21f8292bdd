// Package console runs tables of shell lines as a user would type them, and checks each exit code
// and output.
package console
