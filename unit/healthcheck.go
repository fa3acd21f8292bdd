package unit

import (
	"github.com/clusterd/clusterd/unit/container/health"
	"github.com/clusterd/clusterd/unit/option"
)

// HealthCheckKey is the name of the key.
const HealthCheckKey = "HealthCheck"

func healthCheckKey() option.Key[health.Probe] {
	return option.New(HealthCheckKey, option.WholeValue, option.Restarts, "http://:8080/up interval=10s",
		"The cluster [checks the service](health.md) by an HTTP path, a TCP port or a command, and restarts it if that keeps failing.",
		func(_ health.Probe, w option.Word) (health.Probe, error) {
			words, err := splitWords(w.Text, true)
			if err != nil {
				return health.Probe{}, err
			}
			name := Name(w.Unit)
			if name.IsTemplate() { // a number passes for any instance, also as a port
				name = Name(name.Prefix() + "@1." + name.Type())
			}
			texts := make([]string, len(words))
			for i, word := range words {
				texts[i], err = name.Expand(word.text)
				if err != nil {
					return health.Probe{}, err
				}
			}
			return health.ParseProbe(texts)
		})
}

// HealthCheck returns the check of HealthCheck=; false: the unit has none.
func (o *Options) HealthCheck() (health.Probe, bool) { return OptionValue(o, healthCheckKey()) }

// healthCheck refuses the key where no process stays to be checked.
func (c *routingChecker) healthCheck() {
	if _, has := c.options.HealthCheck(); has && c.mayUse(HealthCheckKey) && c.file.IsOneshot() {
		c.fail(HealthCheckKey, "HealthCheck= needs a main process, and Type=oneshot leaves none", "use Type=exec, or take it out")
	}
}
