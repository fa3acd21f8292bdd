// Command nsrun runs containers without a daemon, by docker's verbs and flags.
//
// Started by systemd, run hands the container's first process over to it and
// exits; in a shell it stays as the parent and gives back the exit code. What
// needs the network, pull and similar verbs, is the work of nsrun-image, which
// nsrun executes, so that a start initialises few packages.
// For the same reason nsrun-network connects containers to the machine's bridge.
package main
