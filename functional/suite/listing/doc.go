// Package listing finds every test, fuzz target and benchmark in the source, without compiling it.
//
// A test describes itself with lines "//test:MARK text" at the end of its comment; [Mark] lists
// them. Its requirements need no mark: [Read] follows the names that the test uses, through its
// package and those below functional, to the calls of package needs.
package listing
