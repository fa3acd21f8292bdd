// Package sockets tells in which unit a socket of this machine was made.
//
// The kernel names a socket's cgroup since Linux 5.8, and needs no privilege for that. It knows only the
// unified hierarchy, which systemd also keeps on a machine with the hybrid layout.
package sockets
