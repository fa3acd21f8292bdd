package units

import (
	"io"
	"strings"

	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/pki"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// processLine matches a line of the process list of systemctl status. Its group ends with the program.
var processLine = lazy.Regexp("(?m)^([ │|]*(?:├─|└─|\\|-|`-) *[0-9]+ \\S+) .*$")

// statusFor writes the output of systemctl status. A viewer gets it without the arguments of
// processes, which may have secrets, values of environment files, or the arguments of an exec.
func statusFor(caller control.Caller, out io.Writer, status func(io.Writer) (int, error)) (exit int, err error) {
	if caller.Operates() || caller.IsDeployer() || caller.ID.Role == pki.Control { // the last asks for its own caller
		return status(out)
	}
	var whole strings.Builder
	exit, err = status(&whole)
	_, _ = io.WriteString(out, processLine().ReplaceAllString(whole.String(), "$1 …")) // fails only if the reader left
	return exit, err
}
