package exchange

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/agent/systemd/tools"
)

// NewTool returns a Config.Tool that runs the nsrun-image beside nsrun, in a service of its own.
func NewTool(nsrun string) func(context.Context, io.Reader, io.Writer, ...string) error {
	return func(ctx context.Context, stdin io.Reader, stdout io.Writer, args ...string) error {
		program, _ := filepath.EvalSymlinks(nsrun) // if it is missing, systemd says so
		service := "clusterd-image-" + strings.ToLower(rand.Text()[:12]) + ".service"
		cmd := exec.CommandContext(ctx, "systemd-run", append([]string{"--quiet", "--collect", "--pipe", "--wait", "--service-type=exec", "--uid=0",
			"--unit=" + service, "--description=Images of the cluster", "--property=CPUWeight=50", "--", filepath.Join(filepath.Dir(cmp.Or(program, nsrun)), "nsrun-image")}, args...)...)
		var said bytes.Buffer
		cmd.Env, cmd.Stdout, cmd.Stderr = tools.Env(), stdout, &said
		cmd.Cancel = func() error { // the service outlives systemd-run
			_ = exec.Command("systemctl", "stop", "--no-block", "--", service).Run() // it may have ended
			return cmd.Process.Kill()
		}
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
		err := cmd.Run()
		if text := strings.TrimSpace(said.String()); err != nil && text != "" {
			_, last, _ := strings.Cut(text[max(strings.LastIndex(text, "nsrun-image: "), 0):], ": ")
			err = errors.New(strings.ToValidUTF8(strings.ReplaceAll(cmp.Or(last, text), "\n", "; "), "?"))
		}
		return err
	}
}
