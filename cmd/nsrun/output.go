package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/agent/output"
	"github.com/clusterd/clusterd/agent/service"
)

// outputProgram reads what a machine's containers print.
const outputProgram = "nsrun-output"

// dialReader connects to this machine's reader. The first container after a boot
// sets it up, unless a package has brought its units.
func dialReader() (int, error) {
	conn, err := output.Dial(output.Socket)
	if !errors.Is(err, output.ErrNoReader) {
		return conn, err
	}
	if _, err := os.Stat(service.UnitDir); err != nil {
		return -1, output.ErrNoReader // nobody runs units here
	}
	program, err := sibling(outputProgram)
	if err != nil {
		return -1, err
	}
	if said, err := exec.Command(program, "setup").CombinedOutput(); err != nil {
		return -1, errors.New(strings.TrimPrefix(strings.TrimSpace(string(said)), outputProgram+": "))
	}
	if conn, err = output.Dial(output.Socket); err != nil {
		return -1, fmt.Errorf("%s is set up, but accepts no output: %w", outputProgram, err)
	}
	return conn, nil
}
