// Package runtime starts programs in namespaces of their own and takes them
// down again. It is what nsrun is made of.
//
// [Make] turns a [Spec] into a [Plan]: the steps in order, as values that can be
// printed, compared and carried out. The new process' steps are compiled to a
// table of raw system calls, and a cloned child works through that table,
// without any Go code, until execve: see package table. So there is one Go process
// only, and when it has handed the child over to systemd there is none. The child
// works in its parent's memory, as after vfork, but the parent goes on.
//
// The child waits at the gate, a socket on which the parent sends what it alone
// can make (the root, the volumes: mounts whose ids are mapped) and what it can
// know only then (the user's ids). End of file there means: give up. While the
// parent makes these the child makes what it can itself, /proc, /sys and /dev; it
// does so as soon as its own ids are mapped. Without root it makes everything
// itself, behind the gate.
//
// Package store keeps what must outlive a call: a record and the writable layer of each
// container, its first process, and the id ranges in use. Nothing runs in the background to
// look after them; every command cleans up after the dead containers it finds.
//
// A container with OCI hooks, which CDI devices bring, pauses twice on its way: see hooksteps.go.
//
// # What keeps the program in
//
// Its namespaces, the user's first of all; eleven capabilities in the bounding
// set and none to inherit; the system call filter, for which see package seccomp;
// mounts with nodev, and, except for the root, with nosuid; a /dev of our own, and
// a /proc and /sys in which what tells about the machine is hidden and what
// controls it is read-only. Setuid programs and file capabilities work, as in
// docker. They give the rights of the container's root, which has none outside:
// there it is user nobody or, for a volume whose ids can't be mapped, root by
// number alone. Without a user namespace, without root, and with a filter of the
// user's there is no_new_privs instead. [Security] and what a Spec has masked are
// all that changes it, and the record keeps that for processes that join later. All
// is set in the child's last steps.
//
// # Why no exit code is lost
//
// systemd knows a unit's result by waiting for the main process, and it can wait
// for its children only. Three things can go wrong, and none does:
//
//   - The program ends before systemd knows that it is the main process, so that
//     its exit is taken for that of an unrelated process. It can't: it is not run
//     before the gate opens, and that is after systemd has closed the descriptor of
//     BARRIER=1. It reads its messages in order, so it has read MAINPID= by then.
//   - systemd can't wait for it. It can: CLONE_PARENT makes it a child of systemd
//     from birth, not from the moment on when nsrun ends.
//   - nsrun's own exit is taken for the unit's. Once MAINPID= is read nsrun is no
//     longer the main process. If it ends earlier, for example because it is
//     killed, its end of the gate closes; the child reads end of file and exits
//     with 125. Whichever of the two systemd takes for the main process then has
//     failed, as the start has.
//
// The record of the process is written before MAINPID= is sent: whoever sees the
// unit as started finds the container, to stop it.
//
// # Without root
//
// An ordinary user has one id to map, and may mount only inside the user
// namespace. So the child makes the root itself; see makeOverlay.compile. In
// there that id is root, and all of an image's files are root's, whoever owns
// them elsewhere: pulling as a user leaves owners, device nodes and file
// capabilities out. For --user, or an image that names a user, the id is that
// user's, and the files are its own. What needs two ids is not possible: a program
// that starts as root and becomes somebody else, chown, supplementary groups. There
// is no network but loopback, or the machine's.
//
// # How something joins a container
//
// [Dir.Hold] holds on to a running container, [MakeExec] plans, [Target.Exec] carries out.
// Between joining a container's processes and execve a process is within their reach: they
// may look for it in /proc, trace it, open its file. So nothing of nsrun's goes there. The
// steps are compiled to a table as for a start, and the table is put into a sealed file in
// memory, which is a program of its own of a few kilobytes (a carrier). A cloned child,
// still out of the container's sight, executes that program. It joins the namespaces,
// closes what it need not have, takes on the container's rights permanently, system call
// filter and all, and only then clones the process that the container sees, as nsrun's
// child. That process offers an attacker nothing: its file can't be written to and isn't
// nsrun's, its memory holds what it is to run, and it may do what the container may.
//
// On processors that package table has no assembly for there is no such program: what
// joins is a copy of nsrun, hidden from tracers, and its file a sealed one in memory.
//
// A process that joins ends with its nsrun, is in the cgroup of the container's
// unit, and has the limits of the container's first process.
//
// # What the kernel must be able to do
//
// Debian 12 (Linux 6.1) and Ubuntu 24.04 (6.8) have all that is needed; Ubuntu
// 22.04 (5.15) with --userns=host. What is there is found out by trying, never
// from the version; see [InspectHost], and [Dir.Features], which nsrun info shows.
//
//	call or feature                      since  without it
//	open_tree, move_mount, fsopen          5.2  nothing starts; the message names 5.12
//	pidfd_open                             5.3  no stop, no kill
//	clone3 with CLONE_CLEAR_SIGHAND        5.5  clone; the child forgets Go's signal handlers one by one
//	openat2                                5.6  nothing starts; the message names 5.12
//	clone3 into a cgroup                   5.7  exec moves to the container's, which may take 10 ms
//	setns by pidfd                         5.8  no exec; stop waits even if the program can't get the signal
//	close_range with CLOEXEC              5.11  descriptors are closed one by one
//	overlay in a user namespace          5.11  without root there is --rootfs DIR only
//	mount_setattr                         5.12  nothing starts; the message says so
//	mapped ids                            5.12  for volumes the machine's ids (ext4; xfs 5.13, btrfs 5.15, tmpfs 6.3)
//	overlay over mapped layers            5.19  images need --userns=host; the message says so
//	overlay over detached mounts          6.15  layers go by path, 127 at most: see [LayersByPath]
//	execveat with AT_EXECVE_CHECK         6.14  a damaged program is noticed after READY=1 only
//
// # Cgroups
//
// A container stays in the cgroup that nsrun was started in, its unit's, and that
// has the limits, whichever layout a machine has. Where /sys/fs/cgroup is cgroup
// v2 a container sees its own part of the tree there, read-only. With v1, and with
// both (systemd's hybrid), it sees its own groups of memory, cpu, cpuacct, cpuset
// and pids if its memory or processors are limited: see showLimits. Otherwise, and
// where there is none, that is an empty directory.
//
// Package image handles images; the command parses flags and prints.
package runtime
