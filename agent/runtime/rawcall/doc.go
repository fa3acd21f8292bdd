// Package rawcall has a new process carry out system calls without any Go code.
//
// Between clone and execve a child of a Go program has one of its threads only, so
// no Go code may run there; and starting Go once more takes most of a millisecond.
// A [Builder] collects calls, with what is to happen when one fails, into a table,
// and [Builder.Start] clones a child that works through that, in assembly. The
// child may share our memory, as after vfork, while we go on.
//
// The same table can be a program of its own, without anything of ours in its
// memory: see [Carrier].
//
// Two more things that can't be done in Go, where its runtime is missing, are written in assembly
// here: the signal handler of [Catch], and [InitFile], a first process of a few hundred bytes.
//
// # Without assembly
//
// amd64 and arm64 have that assembly. On other processors, and on all with the build tag
// purego, interpret works through the same table in Go. It asks nothing of Go's runtime,
// as package syscall does between fork and exec, and its child has a copy of our memory
// instead of sharing it, since it goes on with our stack. The rest is done differently:
//
//   - A [Carrier] is not a program of its own: the child goes on with its calls. So that
//     our file can't fall into a container's hands, [Seal] runs a copy in memory first.
//   - [InitFile] is this program itself, which finds out by its name in memory what it is to do.
//   - Signals are caught by os/signal.
//
// TestInterpreter compares what the two loops make of random tables; the tests of nsrun run
// whole containers both ways.
//
// A new processor needs its line in package startlimit and in package seccomp, for which see
// generate_test.go there, and takes itself out of arch_other.go.
//
// Package runtime decides what the calls are for.
package rawcall
