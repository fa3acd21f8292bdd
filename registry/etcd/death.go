package etcd

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"go.uber.org/zap/zapcore"
)

// fatalHook is called where etcd logs that it can't go on. It ends the process also where
// etcd would panic: an HTTP server might recover from that, and leave half a member running.
type fatalHook func(why string)

func (tell fatalHook) OnWrite(e *zapcore.CheckedEntry, fields []zapcore.Field) {
	why := e.Message
	for _, f := range fields {
		if err, ok := f.Interface.(error); ok {
			why += ": " + err.Error()
		}
	}
	tell(why)
	os.Exit(1)
}

// Crashed reads what Go printed when a process crashed, and says whether that began in
// its etcd member. why is then for operators.
func Crashed(output string) (why string, member bool) {
	head, stacks, _ := strings.Cut(output, "\ngoroutine ")
	crashed, _, _ := strings.Cut(stacks, "\n\n") // the first goroutine is the one
	for _, part := range []string{"go.etcd.io/etcd/server/", "go.etcd.io/raft/", "go.etcd.io/bbolt"} {
		member = member || strings.Contains(crashed, "\n"+part)
	}
	if _, said, panicked := strings.Cut(head, "panic: "); panicked {
		said, _, _ = strings.Cut(said, "\n")
		return "it crashed: " + said, member
	}
	return "it crashed", member
}

// removeBroken deletes the copies that etcd makes of a log file before it cuts a torn entry
// off its end. Nothing reads them, and each takes 64 MB of a disk that was full just now.
func removeBroken(dir string, log *slog.Logger) {
	wal := filepath.Join(dir, "member", "wal")
	entries, _ := os.ReadDir(wal) // a new member has none
	for _, e := range entries {
		if !strings.HasSuffix(e.Name(), ".wal.broken") {
			continue
		}
		if err := os.Remove(filepath.Join(wal, e.Name())); err != nil {
			log.Warn("files left by an etcd repair not deleted", "error", err)
		}
	}
}
