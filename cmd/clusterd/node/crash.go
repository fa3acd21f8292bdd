package node

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/registry/etcd"
)

// The etcd member runs in clusterd's process, and ends it when it can't go on. Its last
// messages are kept in a file, so that the next clusterd can start without it. The file
// is in memory, because the disk may be what is full.
func (c Config) crashFile() string { return filepath.Join(c.RunDir, "crash") }

// dyingMark begins the file when etcd has said why it ends.
const dyingMark = "etcd member: "

// keepCrashes returns why the etcd member ended the last clusterd, if it did, and arranges
// for the same to be recorded for this one.
func (c Config) keepCrashes() (fault, error) {
	f, err := os.OpenFile(c.crashFile(), os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return fault{}, fmt.Errorf("keep crashes: %w", err)
	}
	defer f.Close()
	const enough = 64 << 10 // for the first goroutine
	output, err := io.ReadAll(io.LimitReader(f, enough))
	if err == nil {
		err = f.Truncate(0)
	}
	if err == nil {
		err = debug.SetCrashOutput(f, debug.CrashOptions{})
	}
	if err == nil { // a core dump would hold the cluster's keys
		err = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	}
	if err != nil {
		return fault{}, fmt.Errorf("keep crashes: %w", err)
	}
	// Go's usual end after a panic is exit code 2. That is also the code of a wrong
	// configuration, after which systemd doesn't start clusterd again. This makes it SIGABRT.
	debug.SetTraceback("crash")
	return faultAfter(string(output), time.Now()), nil
}

// faultAfter reads the crash file.
func faultAfter(output string, now time.Time) fault {
	why, member := strings.CutPrefix(output, dyingMark)
	if !member {
		why, member = etcd.Crashed(output)
	}
	if !member {
		return fault{}
	}
	why, _, _ = strings.Cut(why, "\n")
	return faultOf(why, now)
}

// memberDies keeps the etcd member's last messages.
func (d *daemon) memberDies(why string) {
	if err := os.WriteFile(d.crashFile(), []byte(dyingMark+why+"\n"), 0o600); err != nil {
		d.log.Error("the next clusterd won't know why the etcd member ended", "error", err)
	}
}
