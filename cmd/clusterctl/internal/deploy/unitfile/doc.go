// Package unitfile reads and checks the local unit files that a command names: single files,
// directories and standard input, with the files that are bundled with them.
package unitfile
