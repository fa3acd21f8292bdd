package peers

import (
	"bytes"
	"context"
	"io"
	"os/exec"
	"testing"
	"time"
)

func TestRunIntoGivesAllOutputAndTheExitCode(t *testing.T) {
	var out bytes.Buffer
	cmd := exec.Command("sh", "-c", "head -c 3000000 /dev/zero; exit 3")
	if err := runInto(cmd, &out); err == nil || cmd.ProcessState.ExitCode() != 3 || out.Len() != 3000000 {
		t.Errorf("got %d bytes and %v; want 3000000 and exit status 3", out.Len(), err)
	}
}

func TestRunIntoEndsAProgramWhoseReaderIsGone(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	from, to := io.Pipe()
	from.Close()
	if err := runInto(exec.CommandContext(ctx, "cat", "/dev/zero"), to); err == nil || ctx.Err() != nil {
		t.Errorf("got %v, and the deadline says %v; want an error before the deadline", err, ctx.Err())
	}
}
