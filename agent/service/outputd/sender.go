package outputd

import (
	"bytes"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
)

// journald files a line under the unit of the process that wrote it, by that
// process's cgroup. Root may name another one as the writer, so the reader names
// the container's first process, and the line has its name, id and unit.
//
// A process that has ended and been waited for can't be named any more, but what
// it printed last may still be in the pipe. If the writer is gone when the line is
// complete, journald finds no cgroup, and uses the unit that the stream was opened
// for, which is the right one. So the line is sent without its end, as written by
// a stand-in; that process goes, and then the end is sent. journald remembers
// units by process, so each line has a stand-in of its own.

// chooseSender returns how much of data to send next, and the process to name as its
// writer. release must be called once it is sent.
func chooseSender(data []byte) (part []byte, pid int, release func(), err error) {
	if data[0] == '\n' {
		return data[:1], os.Getpid(), func() {}, nil
	}
	if end := bytes.IndexByte(data, '\n'); end > 0 {
		data = data[:end]
	}
	b := rawcall.New("nsrun-output: ")
	b.Call("end", unix.SYS_EXIT_GROUP, 0)
	// It works in our memory, which must stay as it is until it has ended.
	pid, err = b.Start(rawcall.Clone{Flags: unix.CLONE_VM | unix.CLONE_VFORK, ExitSignal: uint64(unix.SIGCHLD)})
	if err != nil {
		return nil, 0, nil, fmt.Errorf("clone a process: %w", err)
	}
	return data, pid, func() { rawcall.Wait(pid) }, nil
}
