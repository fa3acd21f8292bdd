// Package textfile turns a file that a user has saved into UTF-8.
//
// A byte order mark at the start selects UTF-8 or UTF-16, and is removed. All other input passes
// unchanged: nothing is guessed, and invalid UTF-8 is left for the parser to report.
//
// Secrets, passphrases and bundled files are stored and passed on as they are. Only code that
// parses a secret decodes it.
package textfile
