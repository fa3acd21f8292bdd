package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/registry/calls/delivery"
)

const help = `Usage: clusterd-notify [version]

clusterd-notify delivers one notification, which it reads from standard input.
clusterd runs it; see clusterctl help notifications.
`

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	switch {
	case len(args) == 1 && args[0] == "version":
		fmt.Fprintln(stdout, delivery.ProgramName, release.Version())
		return 0
	case len(args) == 1 && (args[0] == "-h" || args[0] == "--help"):
		fmt.Fprint(stdout, help)
		return 0
	case len(args) != 0:
		fmt.Fprint(stderr, help)
		return 2
	}
	time.AfterFunc(2*delivery.TimeMax, func() { os.Exit(1) }) // in case clusterd has died, and can't end it
	var request delivery.Request
	if json.NewDecoder(os.Stdin).Decode(&request) != nil {
		fmt.Fprint(stderr, help)
		return 2
	}
	if json.NewEncoder(stdout).Encode(deliver(request, &http.Transport{Proxy: http.ProxyFromEnvironment})) != nil {
		return 1
	}
	return 0
}
