package container

import (
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/health"
)

// healthKeys are podman's keys of a health check, and what the flags after --health-
// are called.
func healthKeys() map[string]string {
	return map[string]string{
		"HealthCmd": "cmd", "HealthInterval": "interval", "HealthTimeout": "timeout", "HealthRetries": "retries",
		"HealthStartPeriod": "start-period", "HealthOnFailure": "on-failure",
		"HealthStartupCmd": "startup-cmd", "HealthStartupInterval": "startup-interval", "HealthStartupTimeout": "startup-timeout",
		"HealthStartupRetries": "startup-retries", "HealthStartupSuccess": "startup-success",
		"HealthLogDestination": "log-destination", "HealthMaxLogCount": "max-log-count", "HealthMaxLogSize": "max-log-size",
	}
}

// healthKey hands a key on to nsrun, which runs the checks' commands. What systemd
// replaces is known on the machine only.
func healthKey(flag string) key {
	return key{do: func(r *renderer, name string, v unit.Value) {
		text := bare(v.Text)
		if err := new(health.Check).Set(flag, text); err != nil && !variable(text) {
			r.refuse(v, name, err)
			return
		}
		r.flag(v.Line, "health-"+flag, text)
	}}
}

// notifyHealthy makes the unit become active with the first good check.
func (r *renderer) notifyHealthy(v unit.Value) {
	if check, ok := r.f.Last(Section, "HealthCmd"); ok && strings.EqualFold(bare(check.Text), "none") {
		r.fail(v.Line, "Notify=healthy waits for a health check, and there is none: HealthCmd=none", "drop one of the two lines")
		return
	}
	r.flag(v.Line, "sdnotify", "healthy")
}
