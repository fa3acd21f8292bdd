package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
	docker "github.com/clusterd/clusterd/unit/run"
)

const deviceProgram = "nsrun-device"

// gpus reads --gpus.
func (o *runOptions) gpus(v string) error {
	names, err := docker.GPUDevices(v)
	o.cdiNames = append(o.cdiNames, names...)
	return err
}

// addCDIDevices adds what the named CDI devices need to the container.
func (o *runOptions) addCDIDevices() error {
	if len(o.cdiNames) == 0 {
		return nil
	}
	program, err := sibling(deviceProgram)
	if err != nil {
		return err
	}
	out, err := exec.Command(program, append([]string{"resolve"}, o.cdiNames...)...).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && len(exit.Stderr) > 0 {
		return errors.New(strings.TrimSpace(string(exit.Stderr)))
	}
	var edits runtime.Edits
	if err == nil {
		err = json.Unmarshal(out, &edits)
	}
	if err != nil {
		return fmt.Errorf("ask %s for CDI devices: %w", deviceProgram, err)
	}
	o.spec.Apply(edits)
	o.notes = append(o.notes, edits.Warnings...)
	return nil
}
