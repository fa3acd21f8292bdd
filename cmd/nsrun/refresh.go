package main

import (
	"errors"
	"os"
	"strconv"

	"github.com/clusterd/clusterd/agent/runtime"
)

// refreshSecret gives a running unit what a secret says now: clusterd puts it before the
// unit's own ExecReload=. With --in, the file is that of a container's process.
func (a *app) refreshSecret(args []string) error {
	pid := 0
	number := func(s string) (err error) { pid, err = strconv.Atoi(s); return err }
	names, err := parse([]flag{{long: "in", text: number}}, args, false)
	if err != nil {
		return err
	}
	if len(names) != 2 {
		return usageError{errors.New("it takes the file to read and the one to write")}
	}
	text, err := os.ReadFile(names[0])
	if err != nil {
		return err
	}
	return runtime.Refresh(pid, names[1], text)
}
