package container

import (
	"fmt"
	"github.com/clusterd/clusterd/unit/container/health"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit"
)

// What keys about the process do with their values: who and where it is, what it
// may do, and which signals it gets. What nsrun would refuse is refused here.

func doHostName(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	odd := func(c rune) bool { return c <= ' ' || c == 0x7f || c == '#' }
	const bytesMax = 64 // the kernel's
	r.flagIf(len(text) <= bytesMax && !strings.ContainsFunc(text, odd), key, v, "hostname", " is not a host name", "write letters, digits, - and dots, 64 at most")
}

func doWorkingDir(r *renderer, key string, v unit.Value) {
	dir := bare(v.Text)
	r.flagIf(dir == "" || strings.HasPrefix(dir, "/"), key, v, "workdir", " is not an absolute path in the container", "write /DIR")
}

func doStopSignal(r *renderer, key string, v unit.Value) {
	if r.isSignal(v, key) {
		r.flag(v.Line, "stop-signal", bare(v.Text))
	}
}

// reload is what nsrun does to a container that is to reload: words before its
// name and after.
type reload struct {
	before, after string
	line          int
}

func doReloadSignal(r *renderer, key string, v unit.Value) {
	if r.onlyReload(v, key) && r.isSignal(v, key) {
		r.reload = reload{before: "kill " + quote("--signal="+bare(v.Text)), line: v.Line}
	}
}

// doReloadCmd runs a command in the container.
func doReloadCmd(r *renderer, key string, v unit.Value) {
	argv := r.words(key, v)
	if len(argv) == 0 || !r.onlyReload(v, key) {
		return
	}
	r.reload = reload{before: "exec", after: " " + quoteAll(argv), line: v.Line}
}

// onlyReload says that nothing else says how to reload.
func (s *sourceFile) onlyReload(v unit.Value, key string) bool {
	rivals := []struct{ section, key string }{{"Service", "ExecReload"}, {s.Section, "ReloadCmd"}, {s.Section, "ReloadSignal"}}
	for _, rival := range rivals {
		own, ok := s.f.Last(rival.section, rival.key)
		if !ok || rival.key == key {
			continue
		}
		if rival.section == "Service" || own.Line < v.Line { // of two keys, the later one reports the conflict
			s.fail(max(v.Line, own.Line), fmt.Sprintf("%s= (line %d) and %s= (line %d) both say how to reload", key, v.Line, rival.key, own.Line), "keep one of them")
			return false
		}
	}
	return true
}

// isSignal says whether a value is a signal, by name in letters of either case or
// by number.
func (s *sourceFile) isSignal(v unit.Value, key string) bool {
	text := bare(v.Text)
	known := text != "" && text[0] > '9' && unit.IsSignal(strings.ToUpper(text))
	if n, err := strconv.Atoi(text); err == nil {
		known = n > 0 && n <= 64
	}
	if !known && text != "" && !variable(text) {
		s.fail(v.Line, key+"="+clip(text)+" is not a signal", "write a name such as SIGTERM, or a number up to 64; see signal(7)")
		return false
	}
	return true
}

// capabilities is a key each of whose words is a capability.
func capabilities(name string) key {
	return key{scope: eachWord, do: func(r *renderer, key string, v unit.Value) {
		for word := range strings.SplitSeq(v.Text, ",") {
			full := strings.ToUpper(word)
			if full != "ALL" && !variable(word) && !unit.IsCapability("CAP_"+strings.TrimPrefix(full, "CAP_")) {
				r.fail(v.Line, key+"="+clip(word)+" is not a capability", "write for example NET_ADMIN, or ALL; see capabilities(7)")
				return
			}
			r.flag(v.Line, name, word)
		}
	}}
}

func doUser(r *renderer, key string, v unit.Value) {
	user := bare(v.Text)
	name, group, given := strings.Cut(user, ":")
	switch {
	case variable(user):
	case given && (group == "" || strings.Contains(group, ":")):
		r.fail(v.Line, key+"="+clip(user)+" is not a user", "write USER, or USER:GROUP, each a name or a number")
		return
	case !r.isID(v, key, name) || !r.isID(v, key, group):
		return
	}
	if g, ok := r.f.Last(r.Section, "Group"); ok {
		user += ":" + bare(g.Text)
	}
	r.flag(v.Line, "user", user)
}

// doGroup validates Group=, which goes with the user.
func doGroup(r *renderer, key string, v unit.Value) {
	group := bare(v.Text)
	if user, _ := r.f.Last(r.Section, "User"); strings.Contains(user.Text, ":") {
		r.fail(v.Line, fmt.Sprintf("%s= and User=%s (line %d) both name a group", key, clip(user.Text), user.Line), "keep one of them")
		return
	}
	if strings.Contains(group, ":") && !variable(group) {
		r.fail(v.Line, key+"="+clip(group)+" names no group", "write a group that exists in the container, or a number")
		return
	}
	r.isID(v, key, group)
}

func doGroupAdd(r *renderer, key string, v unit.Value) {
	text := bare(v.Text)
	if text == "keep-groups" {
		r.note(v.Line, key+"="+text+" is left out", "a unit's container starts as root, which is in no other group; name those it needs by their numbers")
		return
	}
	if text == "" || strings.ContainsFunc(text, special) {
		r.fail(v.Line, key+"="+clip(text)+" names no group", "write a group that exists in the container, or a number")
		return
	}
	if r.isID(v, key, text) {
		r.flag(v.Line, "group-add", text)
	}
}

// isID says whether a user or group, if it is a number, is one of the container's.
func (s *sourceFile) isID(v unit.Value, key, text string) bool {
	if variable(text) || text == "" || strings.Trim(text, "0123456789") != "" {
		return true // a name; only the image knows who that is
	}
	const ids = 65536 // of a range that is the container's own
	fix := "write a number below 65536, or disable the user namespace: UserNS=host"
	if n, err := strconv.ParseInt(text, 10, 32); err == nil && (n < ids || !s.ownIDs()) {
		return true
	} else if err != nil {
		fix = "write a number below 65536"
	}
	s.fail(v.Line, key+"=: "+clip(text)+" is not an id that a container has", fix)
	return false
}

// ownIDs says whether the container surely has a range of ids of its own.
func (s *sourceFile) ownIDs() bool {
	for _, key := range []string{"UserNS", "Network"} {
		if v, ok := s.f.Last(s.Section, key); ok && (bare(v.Text) == "host" || variable(v.Text)) {
			return false
		}
	}
	return true
}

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
