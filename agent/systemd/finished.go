package systemd

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/clusterd/clusterd/agent/systemd/tools"
	"github.com/clusterd/clusterd/unit"
)

// LastFinished returns when a start of a unit last succeeded in this boot; zero: the journal has none.
// systemd itself forgets a job as soon as it has succeeded.
func LastFinished(ctx context.Context, u unit.Name) (time.Time, error) {
	_, _ = tools.Run(ctx, io.Discard, "journalctl", "--sync") // without it, the last entry may be missing
	var out bytes.Buffer
	_, err := tools.Run(ctx, &out, "journalctl", "--quiet", "--boot", "--lines=1", "--output=json",
		"_PID=1", "UNIT="+string(u), "JOB_TYPE=start", "JOB_RESULT=done")
	if err != nil {
		return time.Time{}, fmt.Errorf("read the journal of %s: %w", u, err)
	}
	for line := range bytes.Lines(out.Bytes()) {
		var entry struct {
			SentMicros int64 `json:"_SOURCE_REALTIME_TIMESTAMP,string"` // journald may have received it much later
		}
		if json.Unmarshal(line, &entry) == nil { // other lines are warnings about the journal's files
			return time.UnixMicro(entry.SentMicros), nil
		}
	}
	return time.Time{}, nil
}
