package node

import (
	"io"

	"github.com/clusterd/clusterd/agent/hook/volumes/statemount"
	"github.com/clusterd/clusterd/agent/runtime"
)

// MountStateVerb is the command that [ServeMountState] carries out.
const MountStateVerb = statemount.Verb

// ServeMountState attaches or detaches one of this machine's volumes as a state directory.
func ServeMountState(args []string, log io.Writer) error {
	containers, err := runtime.SystemDir()
	if err != nil {
		return err
	}
	return statemount.Serve(containers.Dir, args, log)
}
