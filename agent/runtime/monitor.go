package runtime

import (
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// monitorSlack is how late the monitor may wake.
const monitorSlack = time.Millisecond

// SlowMonitor makes the monitor thread of Go's runtime wake about once a millisecond. It is for
// programs that make system calls for some milliseconds, and end. The monitor would wake every
// 20 µs, and hand the processors to other threads during those calls. On a virtual machine, that
// takes a sixth of the CPU time of nsrun run and nsrun-network up.
//
// It sets the monitor's timer slack, which later threads and their children may inherit. So a
// goroutine that starts a user's program must be locked to its thread before the call.
// Without CAP_SYS_NICE nothing changes.
func SlowMonitor() {
	monitor := secondThread() // the runtime starts it before any other
	if monitor == "" {
		return
	}
	// The file is missing below /proc/self/task.
	fd, err := unix.Open("/proc/"+monitor+"/timerslack_ns", unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	_, _ = unix.Write(fd, strconv.AppendInt(nil, monitorSlack.Nanoseconds(), 10)) // for speed only
}

// secondThread returns the id of the process's second oldest thread, or nothing.
func secondThread() string {
	fd, err := unix.Open("/proc/self/task", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	var entries [128]byte // room for ".", ".." and two threads
	n, err := unix.Getdents(fd, entries[:])
	if err != nil {
		return ""
	}
	_, _, ids := unix.ParseDirent(entries[:n], 2, nil)
	if len(ids) < 2 {
		return ""
	}
	return ids[1]
}
