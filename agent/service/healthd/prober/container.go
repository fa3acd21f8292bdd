package prober

import (
	"errors"

	"github.com/clusterd/clusterd/agent/runtime/store"
)

var errNoContainer = errors.New("its container does not run")

func (c *checked) findContainer() (*store.Container, error) {
	if c.process.container == "" {
		all, _ := c.Containers.List() // one that can't be read is not found
		for _, container := range all {
			if container.Unit == c.unit && container.Running() {
				c.process.container = container.Name
				break
			}
		}
	}
	container, err := c.Containers.Read(c.process.container)
	if err != nil || container.Unit != c.unit || !container.Running() {
		return nil, errNoContainer
	}
	return container, nil
}

// call checks a port. The main process of a container's unit may be nsrun, which stays in the machine's network.
func (c *checked) call() error {
	if !c.isContainer || c.process.isApart {
		return c.process.call(c.probe, c.rule.Timeout)
	}
	container, err := c.findContainer()
	if err != nil {
		return err
	}
	inside := openProcess(container.Live.PID)
	if inside == nil {
		return errNoContainer
	}
	defer inside.close()
	return inside.call(c.probe, c.rule.Timeout)
}
