// Package idle makes a long-running process cheap while it has nothing to do.
//
// [ReleaseMemory] gives garbage and unused code back to the kernel. [Processors] runs the process on
// one processor, which saves most of the thread wake-ups that each heartbeat causes.
package idle
