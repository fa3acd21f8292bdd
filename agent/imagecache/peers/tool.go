package peers

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/systemd/tools"
)

// NewTool returns a Config.Tool that runs the nsrun-image beside nsrun, in a service of its own.
func NewTool(nsrun string) func(context.Context, io.Reader, io.Writer, ...string) error {
	return func(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
		program, _ := filepath.EvalSymlinks(nsrun) // if it is missing, systemd says so
		argv := append([]string{filepath.Join(filepath.Dir(cmp.Or(program, nsrun)), "nsrun-image")}, args...)
		service := tools.Service{Prefix: "clusterd-image-", Description: "Images of the cluster", Flags: []string{"--uid=0", "--nice=5"}}
		cmd := service.Command(ctx, argv...)
		var said bytes.Buffer
		cmd.Stderr = &said
		if stdin != nil {
			to, err := cmd.StdinPipe() // with cmd.Stdin, Run would wait for the next byte
			if err != nil {
				return err
			}
			go func() {
				_, _ = io.Copy(to, stdin) // the program refuses what is incomplete
				to.Close()
			}()
		}
		err := runInto(cmd, stdout)
		if text := strings.TrimSpace(said.String()); err != nil && text != "" {
			_, last, _ := strings.Cut(text[max(strings.LastIndex(text, "nsrun-image: "), 0):], ": ")
			err = errors.New(strings.ToValidUTF8(strings.ReplaceAll(cmp.Or(last, text), "\n", "; "), "?"))
		}
		return err
	}
}

// pipeBytes saves most of the switches between the two processes that the usual 64 KiB would cause.
const pipeBytes = 1 << 20

// runInto is cmd.Run with a large pipe to stdout, which may be nil.
func runInto(cmd *exec.Cmd, stdout io.Writer) error {
	if stdout == nil {
		return cmd.Run()
	}
	from, to, err := os.Pipe()
	if err != nil {
		return err
	}
	_, _ = unix.FcntlInt(to.Fd(), unix.F_SETPIPE_SZ, pipeBytes) // for speed only
	cmd.Stdout = to
	err = cmd.Start()
	if to.Close(); err != nil {
		return errors.Join(err, from.Close())
	}
	_, err = io.CopyBuffer(stdout, struct{ io.Reader }{from}, make([]byte, pipeBytes/4)) // a file's WriteTo would ignore the buffer
	from.Close()                                                                         // if stdout has failed, this ends the program
	return cmp.Or(cmd.Wait(), err)
}
