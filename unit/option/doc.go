// Package option declares keys of a unit file's [X-Cluster] section.
//
// A feature declares its key with [New] in a package of its own, which must not import package
// unit. One row in the table of package unit then makes the key known to the parser, to the
// suggestions for misspelt keys, to the decision whether a change restarts a unit, and to the
// manual. The feature's code gets the typed value from unit.OptionValue.
//
// Splitting a value into words and expanding specifiers is left to package unit.
package option
