package volumestatus

import (
	"testing"
	"time"

	"github.com/clusterd/clusterd/registry"
)

func TestJudgeBackups(t *testing.T) {
	type state = registry.BackupState
	const hour = 3600_000
	const since = "has not been backed up since 1970-01-01 01:00 UTC: "
	failed := &state{LastUnixMs: hour, DueUnixMs: 2 * hour, Failure: "wrong password", FailedUnixMs: 3 * hour}
	for _, row := range []struct {
		name            string
		primary, former *state
		want            string
	}{
		{"a volume without data needs none", &state{}, nil, ""},
		{"one may take an hour", &state{DueUnixMs: 9 * hour}, nil, ""},
		{"then it is overdue", &state{DueUnixMs: 8 * hour}, &state{LastUnixMs: hour}, since + "the one that was due at 1970-01-01 08:00 UTC is overdue"},
		{"a failover hides no failure", nil, failed, since + "the attempt at 1970-01-01 03:00 UTC failed: wrong password"},
		{"the new holder's success ends it", &state{LastUnixMs: 9 * hour, DueUnixMs: 20 * hour}, failed, ""},
		{"silence is no success", nil, nil, "is not being backed up: its primary has not scheduled one yet"},
	} {
		if got := judgeBackups(row.primary, []*state{row.primary, row.former}, time.UnixMilli(10*hour)).Problem; got != row.want {
			t.Errorf("%s: got %q, want %q", row.name, got, row.want)
		}
	}
}
