package subprocess

import (
	"cmp"
	"context"
	"io"
	"os/exec"
)

// Stream runs cmd, which must end with ctx, and copies all its output to w, however slow w is.
// With cmd.Stdout, cmd.WaitDelay would drop what is still in the pipe after the program has ended.
func Stream(ctx context.Context, cmd *exec.Cmd, w io.Writer) error {
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { out.Close() })() // a child may outlive the program
	_, copyErr := io.Copy(w, out)
	out.Close() // ends the program if w has failed
	return cmp.Or(cmd.Wait(), copyErr)
}
