// Package exitcause carries the cause of a failure from one of our programs to another that has
// started it, so that the caller need not search the message.
//
// Users and scripts rely on the exit code 1. So a program exits with a [Cause] instead only if
// its caller has put [Request] into the environment. The program marks its error with [Cause.Mark]
// and exits with [Code]; the caller restores the mark with [Read], and tests it with [Of].
package exitcause
