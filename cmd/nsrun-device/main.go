package main

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/clusterd/clusterd/agent/runtime/cdi"
	"github.com/clusterd/clusterd/cmd/release"
)

const help = `Usage: nsrun-device resolve [-]VENDOR/CLASS=NAME… | version

Prints, as JSON, what devices of the CDI files in /etc/cdi and /var/run/cdi
add to a container. A name with - in front is optional. nsrun runs this.
`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	switch append(args, "help")[0] {
	case "resolve":
		edits, err := cdi.Resolve([]string{"/etc/cdi", "/var/run/cdi"}, args[1:])
		if err == nil {
			err = json.NewEncoder(stdout).Encode(edits)
		}
		if err != nil {
			fmt.Fprintln(stderr, err) // nsrun prints it as its own
			return 1
		}
	case "version", "--version":
		fmt.Fprintln(stdout, "nsrun-device", release.Version())
	case "help", "--help", "-h":
		fmt.Fprint(stdout, help)
	default:
		fmt.Fprintf(stderr, "nsrun-device: %s: no such command; there are resolve and version\n", args[0])
		return 2
	}
	return 0
}
