// Package exec runs programs and systemctl's verbs on machines, for people.
//
// A control machine finds the machine, logs the call and passes it on. Running it is left to
// that machine's [Executor].
package exec
