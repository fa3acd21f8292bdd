package shell

import (
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Call is a command that starts a container runtime in the unit's own cgroup.
type Call struct {
	Program string // as it is written, such as /usr/bin/docker
	Args    []string
	// Variables are the last values that earlier commands have assigned.
	Variables map[string]string
	// UsesSudo says that it runs as root, and without the unit's environment.
	UsesSudo bool
	// FollowsCd says that an earlier command may have changed the working directory.
	FollowsCd bool
}

// keywords are the words of a shell after which a command begins.
var keywords = strings.Fields("! { do elif else if then time until while")

// wrappers run the command in their arguments. ssh and systemd-run would run it elsewhere, and xargs
// adds arguments.
var wrappers = strings.Fields("chrt command env exec flock ionice nice nohup setsid stdbuf sudo taskset timeout")

var assignment = lazy.Regexp(`^[A-Za-z_][A-Za-z0-9_]*=`)

// Calls returns the calls in the value of a setting such as ExecStart=, in the order of the text.
func Calls(value string) (calls []Call) {
	if !slices.ContainsFunc(Runtimes(), func(program string) bool { return strings.Contains(value, program) }) {
		return nil
	}
	variables := map[string]string{}
	followsCd := false
	for _, words := range Commands(Located{value, make([]int, len(value))}) {
		program := slices.IndexFunc(words, func(w Located) bool {
			return !slices.Contains(keywords, w.Text) && !assignment().MatchString(w.Text)
		})
		if program < 0 || words[program].Text == "export" {
			assign(variables, words)
			continue
		}
		followsCd = followsCd || words[program].Text == "cd"
		if call, found := callIn(words[program:]); found {
			call.Variables = maps.Clone(variables)
			call.FollowsCd = followsCd
			calls = append(calls, call)
		}
	}
	return calls
}

// assign adds the words of the form NAME=VALUE to variables.
func assign(variables map[string]string, words []Located) {
	for _, w := range words {
		if assignment().MatchString(w.Text) {
			name, value, _ := strings.Cut(w.Text, "=")
			variables[name] = value
		}
	}
}

// callIn reads a command whose first word is its program.
func callIn(words []Located) (call Call, found bool) {
	at := slices.IndexFunc(words, func(w Located) bool { return IsRuntime(w.Program()) })
	if at < 0 || at > 0 && !slices.Contains(wrappers, words[0].Program()) {
		return Call{}, false
	}
	for _, w := range words[:at] {
		if slices.Contains([]string{"echo", "ssh", "systemd-run", "xargs"}, w.Program()) {
			return Call{}, false
		}
		call.UsesSudo = call.UsesSudo || w.Program() == "sudo"
	}
	call.Program = strings.TrimLeft(words[at].Text, commandPrefixes)
	for _, w := range words[at+1:] {
		call.Args = append(call.Args, w.Text)
	}
	return call, true
}
