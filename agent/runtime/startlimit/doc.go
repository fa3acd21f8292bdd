// Package startlimit remembers the limit of open files a process was started
// with.
//
// Package syscall raises the soft limit to the hard one while it is initialised,
// and keeps the old value to itself. A program that execs by a raw system call
// would hand the raised limit on. Packages are initialised in the order of
// their import paths once what they import is ready; this one doesn't import
// syscall, hence the link to its function, and so it looks before syscall does. A
// test makes sure of that.
package startlimit
