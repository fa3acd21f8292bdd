package main

import (
	"errors"
	"fmt"

	"github.com/clusterd/clusterd/agent/volume/statedir"
)

// mountState is volume attach and volume detach, which only the service [statedir.Mounter] runs.
func (a *app) mountState(verb string, args []string) error {
	if len(args) != 1 {
		return usageError{errors.New("write one volume")}
	}
	m := statedir.ParseMount(args[0])
	dirs := statedir.System()
	if verb == "detach" {
		return dirs.Detach(a.dir.Dir, m)
	}
	awaitHold(a.dir, m.Volume)
	kept, err := dirs.Attach(a.dir.Dir, m)
	for _, path := range kept {
		fmt.Fprintf(a.stderr, "%s: volume %s takes the place of earlier data, which is now in %s\n", a.name, m.Volume, path)
	}
	return err
}
