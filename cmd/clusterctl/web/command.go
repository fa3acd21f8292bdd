package web

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/status/overview"
	"github.com/clusterd/clusterd/unit/lib/phrase"
)

// outcome is what a command has printed, and how it has ended.
type outcome struct {
	Command, Text string
	Exit          int
	Err           error // may be nil with any Exit: Text then says what that means
}

func (v *visit) command(args ...string) outcome {
	return v.runInto(v.Context(), &transcript{written: func() {}}, args)
}

func (v *visit) runInto(ctx context.Context, out *transcript, args []string) outcome {
	err := v.run(output.WithZone(ctx, zoneOf(v.Request)), v.client, args, out)
	o := outcome{Command: commandLine(args), Text: out.String(), Exit: cli.ExitCode(err)}
	if _, isBare := errors.AsType[cli.ExitStatus](err); !isBare {
		o.Err = err
	}
	return o
}

func commandLine(args []string) string {
	line := "clusterctl " + strings.Join(output.Map(args, phrase.ShellWord), " ")
	if slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "--set=") }) {
		return strings.Replace(line, " --set=", " --set ", 1) // as people write it
	}
	return line
}

// verdict puts the exit code in words.
func (o outcome) verdict() overview.State {
	switch o.Exit {
	case 0:
		return overview.State{Word: "Done", Grade: overview.Good}
	case api.ExitUnconfirmed, api.ExitNoAnswer, api.ExitTimeout, api.ExitCanceled:
		return overview.State{Word: "Result not known", Grade: overview.Warn}
	case api.ExitUnplaced:
		return overview.State{Word: "Blocked", Grade: overview.Bad}
	case api.ExitRefused:
		return overview.State{Word: "Not allowed", Grade: overview.Bad}
	}
	return overview.State{Word: "Failed", Grade: overview.Bad}
}

func (o outcome) noAnswer() error {
	if api.IsUnanswered(o.Err) {
		return o.Err
	}
	return nil
}

// outputMax is how many bytes of a command's output are shown.
const outputMax = 100 << 10

// transcript is a command's output, which can be read while the command runs.
type transcript struct {
	written func() // called after each write

	mu   sync.Mutex
	text []byte // at most one byte more than is shown
}

func (t *transcript) Write(text []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, text[:min(len(text), outputMax+1-len(t.text))]...)
	t.written()
	return len(text), nil
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.text) > outputMax {
		return strings.ToValidUTF8(string(t.text[:outputMax]), "") + "\n… the command prints the rest\n"
	}
	return string(t.text)
}
