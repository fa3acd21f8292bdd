// Package outputpipe is how a container's output is handed to this machine's reader.
//
// Many programs open their log by name: /dev/stdout, /proc/self/fd/2,
// /proc/1/fd/1. systemd gives a unit a socket to the journal, and a socket can't
// be opened that way. So nsrun gives the container a pipe, and sends a [Handoff]
// with the pipe's reading end and the unit's own stream to nsrun-output, which
// brings the lines there. Nothing of it is in the unit's cgroup, and nsrun doesn't
// wait for it: the handoff waits in a socket of systemd's.
//
// Package outputd is that program. Package runtime decides which outputs need a
// pipe. Where nsrun itself stays with a container, for example behind a terminal,
// it copies the output itself.
package outputpipe
