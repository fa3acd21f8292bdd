package main

import (
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime/outputpipe"
	"github.com/clusterd/clusterd/agent/service"
	"github.com/clusterd/clusterd/agent/service/outputd"
	"github.com/clusterd/clusterd/cmd/release"
)

const help = `Usage: nsrun-output [setup | version]

Reads what this machine's containers print into the journal, or wherever their
units' output goes. systemd starts it, for nsrun-output.socket.

  setup     have systemd do so, until the next boot; nsrun calls this by itself
  version   print the version
`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	verb := ""
	if len(args) > 0 {
		verb = args[0]
	}
	err := error(nil)
	switch verb {
	case "":
		err = read(stderr)
	case "setup":
		err = setUp()
	case "version", "--version":
		fmt.Fprintln(stdout, "nsrun-output", release.Version())
	case "help", "--help", "-h":
		fmt.Fprint(stdout, help)
	default:
		fmt.Fprintf(stderr, "nsrun-output: %s: no such command; there are setup and version\n", verb)
		return 2
	}
	if err != nil {
		fmt.Fprintf(stderr, "nsrun-output: %v\n", err)
		return 1
	}
	return 0
}

func read(log io.Writer) error {
	debug.SetGCPercent(25) // it keeps almost nothing
	r, err := outputd.New(log)
	if err != nil {
		return err
	}
	return r.Run(replaced)
}

// replaced says that an upgrade has put another program in this one's place.
func replaced() bool {
	self, err := os.Readlink("/proc/self/exe")
	file, gone := strings.CutSuffix(self, " (deleted)")
	if err != nil || !gone {
		return false
	}
	_, err = os.Stat(file) // where nothing has taken its place this one goes on
	return err == nil
}

// installed is where nsrun-output belongs.
const installed = "/usr/bin/nsrun-output"

// setUp gives this machine a reader, unless its socket is there.
func setUp() error {
	o := service.Options{Running: func() bool {
		conn, err := outputpipe.Dial(outputpipe.Socket)
		return err == nil && unix.Close(conn) == nil
	}}
	if _, err := os.Stat(installed); err == nil {
		o.Program = installed // the first caller may be another copy, which goes away
	}
	return service.Output().Ensure(o)
}
