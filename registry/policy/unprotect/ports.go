package unprotect

import (
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry/apps/deploy"
	"github.com/clusterd/clusterd/registry/ingress/exposure"
	"github.com/clusterd/clusterd/unit"
)

// judgePorts finds the callers that a unit's next text lets in, or shuts out, although no line says so.
func (l *losses) judgePorts(t Text, site func() exposure.Site) {
	if t.Before == nil {
		return
	}
	before := exposure.Read(t.Name, t.Before)
	after := exposure.Read(t.Name, t.After)
	subject := strings.TrimSuffix(string(t.Name), ".service")
	for _, port := range after.Ports {
		if opensByItself(t, before.Ports, port) {
			l.add(Port, subject, "opens %s of %s to more callers", port.Name, t.Name)
		}
	}
	if t.WasClosed && t.After != nil && before.MayBeOpen() {
		next := deploy.NewFile(t.Name, "", t.After).Runs().Listening(t.Name, &unit.Options{})
		for _, r := range before.Uncovers(after, before.OnMachine && next.OnMachine) {
			l.add(Guard, r.String(), "removes %s with its access rule, and so opens the port of %s behind it", r, t.Name)
		}
	}
	if t.WasClosed == t.IsClosed || !after.MayBeOpen() {
		return
	}
	if t.WasClosed {
		wasPublic := func(p exposure.Port) bool { return isForEverybody(before.Ports, p) }
		after.Ports = slices.DeleteFunc(after.Ports, wasPublic)
		for _, open := range after.Open(site()) {
			l.add(Port, subject, "brings back %s", open.What)
		}
		return
	}
	wasOpen := before.Open(site())
	for _, open := range after.Open(site()) {
		switch {
		case !slices.Contains(wasOpen, open):
		case open.Keep == "":
			l.add(Port, subject, "closes %s", open.What)
		default:
			l.add(Port, subject, "closes %s (to keep it, %s)", open.What, open.Keep)
		}
	}
}

// opensByItself reports whether a port of the next text admits more callers than before, and that is not
// what its author has written: a rollback brings it back, or it has lost its address, as without a .env.
func opensByItself(t Text, before []exposure.Port, port exposure.Port) bool {
	before = slices.DeleteFunc(slices.Clone(before), func(old exposure.Port) bool { return !old.IsSameInside(port) })
	reach := port.Reach
	if reach == exposure.Local || slices.ContainsFunc(before, func(old exposure.Port) bool { return old.Reach >= reach }) {
		return false
	}
	if t.IsRollback {
		return len(before) > 0 || port.Database() != ""
	}
	return len(before) > 0 && reach == exposure.Firewalled && !port.IsGuarded
}

// isForEverybody reports whether some ports already open the container's side of a port to all callers.
func isForEverybody(ports []exposure.Port, port exposure.Port) bool {
	return slices.ContainsFunc(ports, func(p exposure.Port) bool {
		return p.IsSameInside(port) && p.Reach == exposure.Everybody
	})
}
