package main

import (
	"fmt"
	"os"

	"github.com/clusterd/clusterd/unit/app/composed/prestop"
)

// logStopHook logs the failure of a command that systemd runs to stop a container. Only such
// commands get SERVICE_RESULT, and MAINPID is missing if the container has exited by itself.
func (a *app) logStopHook(container string, err error) {
	if err != nil && os.Getenv("SERVICE_RESULT") != "" && os.Getenv("MAINPID") != "" {
		fmt.Fprintf(a.stderr, "%s: exec %s: %s%v\n", a.name, container, prestop.Failed, err)
	}
}
