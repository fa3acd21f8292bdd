package pods

import (
	"bytes"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// Part is a pod, or a container in one, as its file describes it.
type Part struct {
	unit.PodRole
	Unit  unit.Name
	IsJob bool

	stopsWith []unit.Name
	isWanted  bool // [Install] starts it with another unit, as StartWithPod= does
}

// Read returns nil for a unit that is no part of a pod. text is the file as systemd gets it.
func Read(name unit.Name, text []byte) *Part {
	if !bytes.Contains(text, []byte("--pod")) && !bytes.Contains(text, []byte("--infra")) {
		return nil
	}
	f, err := unit.Parse(string(name), text)
	if err != nil {
		return nil // such a unit doesn't run
	}
	p := &Part{PodRole: f.PodRole(name), Unit: name, IsJob: f.IsOneshot(), stopsWith: f.StopsWith(name)}
	if !p.IsPod && p.In == "" {
		return nil
	}
	_, p.isWanted = f.Last("Install", "WantedBy")
	return p
}

// IsIn says whether p is a container of a pod.
func (p *Part) IsIn(pod *Part) bool {
	if p.IsPod || !pod.IsPod {
		return false
	}
	if strings.Contains(p.In+pod.Name, "$") && !strings.HasSuffix(p.In, ".pod") { // only systemd knows the name
		return slices.Contains(p.stopsWith, pod.Unit)
	}
	service, _ := unit.Quadlet{Section: "Pod", Ending: "-pod"}.Service(p.In)
	return p.In == pod.Name || p.Unit.Companion(unit.Name(service)) == pod.Unit
}

// Container is the state of a container in a pod.
type Container struct {
	*Part
	Active     string // systemd's ActiveState; empty counts as inactive
	Health     string // empty: it has no check
	IsLaunched bool
	IsPending  bool // its start is not carried out yet, or could not be
}

// Unready says which container keeps calls from its pod; empty: none. Jobs don't, and nor do
// containers that were stopped or have ended well.
func Unready(containers []Container) string {
	for _, c := range containers {
		if state := c.unreadyState(); state != "" {
			return "its container " + string(c.Unit) + " is " + state
		}
	}
	return ""
}

// Empty is why a pod gets no calls while nothing could answer them.
const Empty = "no container runs in it"

// AnyRuns says whether one of these containers runs.
func AnyRuns(containers []Container) bool {
	runs := func(c Container) bool { return c.isActive() || c.IsJob && c.Active == "activating" }
	return slices.ContainsFunc(containers, runs)
}

func (c Container) isActive() bool { return c.Active == "active" || c.Active == "reloading" }

func (c Container) unreadyState() string {
	switch {
	case c.IsJob, !c.IsLaunched && !c.isWanted:
		return ""
	case c.isActive() && c.Health == "healthy":
		return ""
	case c.isActive():
		return c.Health
	case c.Active == "activating":
		return "starting"
	case c.Active == "deactivating":
		return "stopping"
	case !c.IsLaunched: // a container that had to be killed at its stop stays failed
		return ""
	case c.Active == "failed":
		return "down"
	case c.IsPending:
		return "not started"
	}
	return ""
}
