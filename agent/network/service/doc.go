// Package service registers the verbs of nsrun-network that stay on a machine with
// systemd. Each has a path unit that runs it while a file among the network's records
// exists, so a machine that doesn't need the verb has no process for it. The units are
// written when the first container needs them after a boot, and last until the next.
package service
