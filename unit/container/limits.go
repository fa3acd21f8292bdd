package container

import (
	"errors"

	"github.com/clusterd/clusterd/unit/run"
)

// Service returns the lines of [Service] that do what the arguments of a docker run ask
// for and nsrun leaves to systemd, such as --memory and --restart.
func Service(args []string) (lines []string, err error) {
	c := &converter{}
	c.delegateToSystemd().All(args)
	for _, s := range c.settings {
		lines = append(lines, s.key+"="+s.value)
	}
	return lines, errors.Join(c.errs...)
}

// delegateToSystemd writes what systemd does instead of docker into [Service].
func (c *converter) delegateToSystemd() *run.Settings {
	if c.systemds == nil {
		c.systemds = &run.Settings{
			Set:    func(key, value string) { c.set("Service", key, value) },
			Refuse: func(g run.Given, why, fix string) { c.refuse(g.As, clip(g.Value)+" "+why, fix) },
			Note:   c.note,
		}
	}
	return c.systemds
}
