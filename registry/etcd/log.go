package etcd

import (
	"context"
	"log/slog"
	"maps"
	"slices"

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
