package rename

import (
	"path"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/app/scope"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/lib/lazy"
	"github.com/clusterd/clusterd/unit/run"
)

// program takes the words of a command apart: the program's base name, and its arguments, which
// share their memory with words.
func program(words []string) (name string, args []string) {
	if len(words) == 0 {
		return "", nil
	}
	file := strings.TrimLeft(words[0], "@-:+!|")
	if args = words[1:]; strings.Contains(words[0][:len(words[0])-len(file)], "@") && len(args) > 0 {
		args = args[1:] // its argv[0]
	}
	return path.Base(file), args
}

func isRuntime(program string) bool {
	return program == "nsrun" || program == "docker" || program == "podman"
}

// verbOf returns what the arguments of nsrun, docker or podman ask for, such as "run" or
// "volume create", and the arguments after that.
func verbOf(args []string) (verb string, rest []string) {
	args = args[firstOperand(args):]
	if len(args) > 0 && args[0] == "container" {
		args = args[1:]
	}
	switch {
	case len(args) == 0:
		return "", nil
	case len(args) > 1 && slices.Contains([]string{"volume", "network", "image", "system", "healthcheck"}, args[0]):
		return args[0] + " " + args[1], args[2:]
	}
	return args[0], args[1:]
}

// firstOperand is the index of the first argument that is not a flag, or else the number of arguments.
func firstOperand(args []string) (at int) {
	for at < len(args) && strings.HasPrefix(args[at], "-") {
		at++
	}
	return at
}

// changeFlags changes the values of the flags of run in place, and returns the words after them.
func changeFlags(args []string, change func(flag, value string) string) (rest []string) {
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			return args[i+1:]
		}
		var last run.Given // of -itv, only the last letter can have a value
		if operands, _ := run.Parse(args[i:i+1], false, run.Value, func(g run.Given) error { last = g; return nil }); len(operands) > 0 {
			return args[i:]
		}
		switch flag := run.Find(last.Name); {
		case flag == nil || flag.Value == "":
		case last.Has:
			args[i] = strings.TrimSuffix(args[i], last.Value) + change(flag.Name, last.Value)
		case i+1 < len(args):
			i++
			args[i] = change(flag.Name, args[i])
		}
	}
	return nil
}

// commands renames the value of ExecStart= or one of its kin.
func (r *renamer) commands() string {
	return container.ChangeWords(r.Value, func(words []string) {
		switch name, args := program(words); {
		case isRuntime(name):
			r.runsContainer = true
			r.runtimeCommand(name, args)
			if !r.startsContainer() {
				r.fail("a service that calls "+name+" gets the application's names only in its containers, and ExecStart= runs none", "move this command into a unit of its own")
			}
		case name == "systemctl":
			verb := firstOperand(args)
			for i := verb + 1; i < len(args); i++ {
				args[i] = r.pattern(args[i])
			}
		default:
			r.checkOpaque(words)
			if len(words) > 0 && strings.HasPrefix(strings.TrimLeft(words[0], "@-:+!|"), "./") {
				words[0] = r.fixed(words[0]) // the program is next to the unit file
			}
			for i := range words {
				words[i] = r.paths(words[i])
			}
		}
	})
}

// startsContainer says whether the unit is a Quadlet file, or has a runtime in ExecStart=.
func (r *renamer) startsContainer() bool {
	return container.Has(r.file) || slices.ContainsFunc(r.file.Values("Service", "ExecStart"), func(v unit.Value) bool {
		_, words, _ := unit.SplitCommand(v.Text) // errors are reported when the text is checked
		name, _ := program(words)
		return isRuntime(name)
	})
}

// runtimeCommand renames the arguments of nsrun, docker or podman.
func (r *renamer) runtimeCommand(program string, args []string) {
	switch verb, rest := verbOf(args); verb {
	case "run", "create":
		if image := changeFlags(rest, r.flag); len(image) > 0 {
			// systemd splits $X into words, but not ${X}.
			if strings.HasPrefix(image[0], "$") && !strings.HasPrefix(image[0], "${") {
				r.fail(image[0]+" may hold flags, which --as can't rename", "write the flags themselves, and ${"+image[0][1:]+"} for an image")
			}
			image[0] = r.image(image[0])
		}
	case "volume create", "network create":
		k := kind(strings.TrimSuffix(verb, " create"))
		for i, word := range rest {
			if file, ok := strings.CutPrefix(word, "--alias="); ok {
				rest[i] = "--alias=" + scope.Name(r.set, r.fixed(file))
			}
		}
		if last := len(rest) - 1; last >= 0 && strings.HasPrefix(rest[last], "-") || last > 0 && takesValue(rest[last-1]) {
			r.fail("--as finds the "+string(k)+"'s name only at the end of the command", "write the flags before it")
		} else if last >= 0 {
			rest[last] = r.define(k, rest[last])
		}
	case "volume rm", "volume inspect":
		r.operands(aVolume, rest, len(rest))
	case "network rm", "network inspect":
		r.operands(aNetwork, rest, len(rest))
	case "exec":
		r.operands(aContainer, rest, 1)
	case "start", "stop", "restart", "kill", "rm", "wait", "logs", "inspect", "port", "cleanup", "healthcheck run":
		if !slices.ContainsFunc(rest, func(word string) bool { return word == "%n" && slices.Contains(rest, "--unit") || word == "--unit=%n" }) {
			r.operands(aContainer, rest, len(rest))
		}
	case "", "pull", "login", "logout", "images", "load", "tag", "info", "version", "image pull", "image prune":
	default:
		r.fail("--as can't rename what "+program+" "+verb+" acts on", "use a Quadlet file, or take the command out")
	}
}

// takesValue says whether a flag of another verb than run is followed by its value.
func takesValue(word string) bool {
	return slices.Contains(strings.Fields("-t --time --timeout -s --signal -e --env --env-file -u --user -w --workdir --format -n --tail --since "+
		"-d --driver -o --opt --label --subnet --gateway --ip-range"), word)
}

// operands renames the first objects that a command acts on, up to a number.
func (r *renamer) operands(k kind, args []string, most int) {
	exec := most == 1
	for i := 0; i < len(args) && most > 0; i++ {
		switch word := args[i]; {
		case takesValue(word) && !(exec && (word == "-t" || word == "-d")): // switches of exec
			i++
		case !strings.HasPrefix(word, "-"):
			args[i] = r.use(k, word)
			most--
		}
	}
}

var (
	// runsRuntime finds a call of a container runtime in a script.
	runsRuntime = lazy.Regexp("(?:^|[\\s/;&|(`\"'])(nsrun|docker|podman|docker-compose)\\s+(?:-\\S+\\s+)*" +
		`(?:run|create|start|stop|restart|kill|rm|exec|wait|logs|inspect|cp|container|volume|network|pod|compose|up)\b`)
	controlsUnits = lazy.Regexp(`\b(systemctl|clusterctl)\s.*`)
)

// checkOpaque refuses a command that acts on the directory's names in a way that can't be followed.
func (r *renamer) checkOpaque(words []string) {
	text := strings.Join(words, " ")
	if found := runsRuntime().FindStringSubmatch(text); found != nil {
		r.fail("another program runs "+found[1]+" here, so --as can't rename its containers and volumes", "begin the command with "+found[1]+", or use a Quadlet file")
	}
	if found := controlsUnits().FindStringSubmatch(text); found != nil {
		for _, word := range strings.FieldsFunc(found[0], func(c rune) bool { return c > 127 || !inName(byte(c)) }) {
			if r.owns(word) || r.owns(word+".service") {
				r.fail(found[1]+" gets the name "+word+" here, which --as can't rename", "write ${"+scope.Variable+"}-"+word+" in a drop-in of an overlay directory")
			}
		}
	}
	r.checkLookups(words)
}
