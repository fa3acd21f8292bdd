package runtime

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/rawcall"
	"github.com/clusterd/clusterd/unit/lib/kvfile"
)

// threadChildren lists the children of the calling thread, which is locked. A kernel without
// CONFIG_PROC_CHILDREN lists none.
func threadChildren() []string {
	text, _ := kvfile.ReadFile("/proc/thread-self/children")
	return strings.Fields(string(text))
}

// reapChildrenExcept ends the children that this thread has got without learning their IDs. A
// container's first process can't finish dying while one of them is a zombie in its PID namespace.
func reapChildrenExcept(known []string) {
	for _, child := range threadChildren() {
		if pid, err := strconv.Atoi(child); err == nil && !slices.Contains(known, child) {
			_ = unix.Kill(pid, unix.SIGKILL) // mostly it has been killed already
			go rawcall.Wait(pid)
		}
	}
}
