package etcd

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

// newZap returns a logger for etcd's code that hands entries of least and
// above to log.
func newZap(log *slog.Logger, least zapcore.Level) *zap.Logger {
	return zap.New(&slogCore{LevelEnabler: least, log: log})
}

// slogCore is a zapcore.Core over an slog.Logger.
type slogCore struct {
	zapcore.LevelEnabler
	log    *slog.Logger
	fields []zapcore.Field
}

func (c *slogCore) With(fields []zapcore.Field) zapcore.Core {
	return &slogCore{c.LevelEnabler, c.log, append(slices.Clip(c.fields), fields...)}
}

func (c *slogCore) Check(e zapcore.Entry, ce *zapcore.CheckedEntry) *zapcore.CheckedEntry {
	if c.Enabled(e.Level) {
		return ce.AddCore(e, c)
	}
	return ce
}

func (c *slogCore) Write(e zapcore.Entry, fields []zapcore.Field) error {
	level := slog.LevelInfo
	switch {
	case e.Level <= zapcore.DebugLevel, isStartupWarning(e.Message):
		level = slog.LevelDebug
	case e.Level == zapcore.WarnLevel:
		level = slog.LevelWarn
	case e.Level >= zapcore.ErrorLevel:
		level = slog.LevelError
	}
	all := zapcore.NewMapObjectEncoder()
	for _, f := range append(slices.Clip(c.fields), fields...) {
		f.AddTo(all)
	}
	attrs := make([]slog.Attr, 0, len(all.Fields))
	for _, key := range slices.Sorted(maps.Keys(all.Fields)) {
		attrs = append(attrs, slog.Any(key, all.Fields[key]))
	}
	c.log.LogAttrs(context.Background(), level, "etcd: "+e.Message, attrs...)
	return nil
}

func (c *slogCore) Sync() error { return nil }

// isStartupWarning says whether etcd warns about something that every new cluster goes through: a
// member that is added is asked for again until those before it have met.
func isStartupWarning(message string) bool {
	switch message {
	case "rejecting member add request; local member has not been connected to majority peers, reconfigure breaks active quorum",
		"Failed to detect schema version", "failed to update storage version":
		return true
	}
	return false
}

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
