// Package kernelwatch reads the kernel's reports of changes: [Files] and [Dir] through inotify,
// and [Netlink] for links, addresses, routes and nftables.
//
// An event only says where to look, so create a watcher before the first look. The kernel drops
// events when a queue is full, and each watcher reports that as a change.
//
// Watchers start no goroutines. End a wait through its context, and close the watcher afterwards.
package kernelwatch
