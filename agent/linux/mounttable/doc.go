// Package mounttable reads the kernel's table of mounts; see proc_pid_mountinfo(5). It imports
// little, to keep nsrun's start fast.
package mounttable
