package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// foreignCommands maps commands of systemctl, fleetctl, kubectl, docker and nomad to what to use here.
// UNIT and MACHINE stand for the words after the command. If a command here does exactly the same,
// its SuggestFor has the other's name.
var foreignCommands = map[string]string{
	// systemctl
	"enable":            "a unit that was started runs again after every boot: clusterctl start UNIT",
	"reenable":          "a unit that was started runs again after every boot: clusterctl start UNIT",
	"preset":            "a unit that was started runs again after every boot: clusterctl start UNIT",
	"disable":           "a unit runs after a boot unless it was stopped: clusterctl unload UNIT",
	"mask":              "a unit that was unloaded starts nowhere until somebody starts it: clusterctl unload UNIT",
	"unmask":            "no unit is ever masked here: clusterctl start UNIT",
	"daemon-reload":     "it is not needed: a new file takes effect immediately: clusterctl start --replace FILE, or apply DIRECTORY",
	"daemon-reexec":     "it is not needed: machines do that by themselves when systemd is upgraded",
	"revert":            "to restore the previous version: clusterctl rollback UNIT",
	"set-property":      "limits are in the unit's file: clusterctl edit UNIT",
	"list-sockets":      "see clusterctl list-units '*.socket'",
	"list-paths":        "see clusterctl list-units '*.path'",
	"list-jobs":         "to see which units are starting or pending, and why: clusterctl list-units",
	"clean":             "data is in volumes: clusterctl volume --help",
	"reboot":            "move its units away first: clusterctl machine drain MACHINE; then clusterctl shell MACHINE -- systemctl reboot",
	"poweroff":          "move its units away first: clusterctl machine drain MACHINE; then clusterctl shell MACHINE -- systemctl poweroff",
	"halt":              "move its units away first: clusterctl machine drain MACHINE; then clusterctl shell MACHINE -- systemctl halt",
	"isolate":           "a cluster has no targets to change to: clusterctl start UNIT",
	"get-default":       "each machine has its own default target: clusterctl shell MACHINE -- systemctl get-default",
	"set-default":       "each machine has its own default target: clusterctl shell MACHINE -- systemctl set-default",
	"set-environment":   "variables are in the unit's file, in Environment=: clusterctl edit UNIT",
	"show-environment":  "variables are in the unit's file, in Environment=: clusterctl cat UNIT",
	"unset-environment": "variables are in the unit's file, in Environment=: clusterctl edit UNIT",
	// fleetctl
	"ssh":        "for a shell in a unit: clusterctl exec -it UNIT sh; on a machine: clusterctl shell HOST",
	"fd-forward": "it is not needed: use --endpoint ssh://USER@HOST",
	// kubectl
	"pods":          "see clusterctl list-units",
	"replace":       "use clusterctl apply DIRECTORY, or clusterctl start --replace FILE",
	"create":        "a unit is a file: clusterctl start FILE, or clusterctl run IMAGE",
	"expose":        "ports are in the unit's file, in PublishPort=, and so are public names, in Route=; see clusterctl names and clusterctl routes",
	"label":         "see clusterctl machine set --help",
	"annotate":      "see clusterctl machine set --help",
	"taint":         "see clusterctl machine cordon --help",
	"undrain":       "see clusterctl machine restore --help",
	"patch":         "see clusterctl edit --help",
	"attach":        "for a unit's output: clusterctl journal --follow UNIT; for a shell in it: clusterctl exec -it UNIT sh",
	"debug":         "see clusterctl exec --help",
	"rollout":       "see clusterctl history, clusterctl rollback and clusterctl restart",
	"autoscale":     "you set the number of instances: clusterctl scale --help",
	"cluster-info":  "see clusterctl status",
	"nodes":         "see clusterctl list-machines",
	"api-resources": "there are units, machines, secrets and volumes: clusterctl --help",
	// docker
	"deploy":      "use clusterctl apply DIRECTORY, for unit files or a compose file",
	"update":      "use clusterctl apply DIRECTORY, or clusterctl start --replace FILE",
	"push":        "see clusterctl image push --help",
	"build":       "use clusterctl compose build; clusterctl apply builds the images of .build files",
	"images":      "each machine has its own images: clusterctl shell MACHINE -- nsrun images",
	"rmi":         "each machine removes its own images: clusterctl shell MACHINE -- nsrun rmi",
	"port":        "use clusterctl compose port SERVICE PORT, or clusterctl names UNIT",
	"rename":      "a unit is named after its file: submit it under the new name, and destroy the old one",
	"login":       "for an image registry, use clusterctl image login",
	"service":     "services are units: clusterctl --help",
	"stack":       "a stack is a compose project: clusterctl compose -f FILE -p NAME up -d",
	"up":          "use clusterctl compose up; for unit files, clusterctl apply DIRECTORY",
	"down":        "use clusterctl compose down; for unit files, clusterctl destroy --set NAME",
	"swarm":       "a cluster begins on a machine: clusterd init, then clusterctl token create",
	"node":        "see clusterctl machine --help",
	"node ls":     "see clusterctl list-machines",
	"node drain":  "see clusterctl machine drain MACHINE",
	"node update": "see clusterctl machine --help",
	"info":        "see clusterctl list-machines",
	"commit":      "a container's changes are lost when it ends; build an image elsewhere",
	// nomad
	"job":          "jobs are units: clusterctl --help",
	"alloc status": "see clusterctl status UNIT",
	"alloc logs":   "see clusterctl journal UNIT",
	"alloc exec":   "see clusterctl exec UNIT",
	"alloc":        "see clusterctl status UNIT, clusterctl journal UNIT and clusterctl exec UNIT",
	"server":       "see clusterctl list-machines",
	"agent":        "that is clusterd, on each machine: systemctl status clusterd",
	"node status":  "see clusterctl list-machines",
	"var":          "see clusterctl secret --help",
	"fmt":          "see clusterctl verify --help",
	"validate":     "see clusterctl verify --help",
	"eval":         "see clusterctl explain UNIT",
	"monitor":      "see clusterctl events --follow",
	"system":       "machines clean up automatically; see clusterctl machine --help",
}

// IsDestructive reports whether something stops running by a command.
func IsDestructive(command string) bool {
	return slices.Contains([]string{"stop", "kill", "unload", "destroy", "restart", "remove", "rm", "drain", "freeze"}, command)
}

// UnknownCommand names our equivalent if the first word is another program's command, or
// says what was probably meant.
func UnknownCommand(cmd *cobra.Command, words []string) error {
	name := words[0]
	fix := "see " + cmd.CommandPath() + " --help"
	meant := equivalentCommands(cmd, name)
	aboutUnits := slices.Contains([]string{"enable", "disable", "up", "down", "build", "port"}, name) // not only a subcommand of that name
	if advice := adviceFor(words); (len(meant) == 0 || aboutUnits) && advice != "" && !cmd.HasParent() {
		return UsageError("no command %q; %s", name, advice)
	}
	if len(meant) == 0 && name != "" { // an empty name is a prefix of every command
		meant = SimilarCommands(cmd, name)
	}
	if len(meant) > 0 {
		fix = "did you mean " + strings.Join(meant, " or ") + "?"
	}
	return UsageError("%sno command %q; %s", ErrorPrefix(cmd), name, fix)
}

// SimilarCommands returns the commands that the user may have meant. Among the likely ones
// it prefers those that stop nothing.
func SimilarCommands(cmd *cobra.Command, name string) []string {
	all := cmd.SuggestionsFor(name)
	likely := slices.DeleteFunc(slices.Clone(all), func(other string) bool { return !strings.HasPrefix(other, name) && !Mistyped(name, other) })
	harmless := func(names []string) []string {
		return slices.DeleteFunc(slices.Clone(names), IsDestructive)
	}
	switch {
	case len(harmless(likely)) > 0:
		return harmless(likely)
	case len(likely) > 0:
		return likely
	}
	return harmless(all)
}

// adviceFor is what foreignCommands has for the words, about the unit or machine among them.
func adviceFor(words []string) string {
	advice, behind := "", words[1:]
	if len(words) > 1 {
		advice, behind = foreignCommands[words[0]+" "+words[1]], words[2:]
	}
	if advice == "" {
		advice, behind = foreignCommands[words[0]], words[1:]
	}
	behind = slices.DeleteFunc(slices.Clone(behind), func(word string) bool { return strings.Contains(word, "=") }) // settings
	if len(behind) > 0 {
		about := strings.Join(behind, " ")
		advice = strings.NewReplacer("UNIT", about, "MACHINE", about).Replace(advice)
	}
	return advice
}

// Mistyped says whether a word is a command except for one letter that is wrong, missing
// or too many, or two that are swapped. The first letter must match, as it is seldom
// wrong.
func Mistyped(word, command string) bool {
	if word == "" || word[0] != command[0] {
		return false
	}
	i := 0
	for i < len(word) && i < len(command) && word[i] == command[i] {
		i++
	}
	w, c := word[i:], command[i:]
	switch {
	case len(w) > 0 && w[1:] == c, len(c) > 0 && w == c[1:]:
		return true
	case len(w) == 0 || len(c) == 0:
		return false
	case w[1:] == c[1:]:
		return true
	}
	return len(w) > 1 && len(c) > 1 && w[0] == c[1] && w[1] == c[0] && w[2:] == c[2:]
}

// equivalentCommands lists what another program's command is called here: docker's logs
// are a journal, kubectl's cordon is machine cordon.
func equivalentCommands(cmd *cobra.Command, name string) (here []string) {
	for _, c := range cmd.Commands() {
		if slices.Contains(c.SuggestFor, name) {
			here = append(here, c.Name())
		}
		for _, inner := range c.Commands() {
			if inner.Name() == name {
				here = append(here, c.Name()+" "+name)
			}
		}
	}
	return here
}

// wordsBehind returns the arguments after a command that are neither flags nor their
// values, starting at the first that is not one of its subcommands.
func wordsBehind(cmd *cobra.Command, args []string) (words []string) {
	path := strings.Fields(cmd.CommandPath())[1:]
	for i := 0; i < len(args); i++ {
		arg := args[i]
		if name, isFlag := strings.CutPrefix(arg, "-"); isFlag {
			f := flagNamed(cmd, name)
			if f != nil && f.NoOptDefVal == "" && !strings.Contains(arg, "=") {
				i++ // its value
			}
			continue
		}
		if len(path) > 0 && arg == path[0] {
			path = path[1:]
			continue
		}
		words = append(words, arg)
	}
	return words
}

// flagNamed is a flag of the command, named without its first dash; nil if there is no such
// flag.
func flagNamed(cmd *cobra.Command, name string) *pflag.Flag {
	name, _, _ = strings.Cut(name, "=")
	if long, ok := strings.CutPrefix(name, "-"); ok {
		return cmd.Flag(long)
	}
	if len(name) != 1 {
		return nil
	}
	return cmd.Flags().ShorthandLookup(name)
}

// FlagError gives errors of flags their exit code and names a similar flag.
func (p *Program) FlagError(cmd *cobra.Command, err error) error {
	if words := wordsBehind(cmd, p.Args); cmd.HasSubCommands() && len(words) > 0 {
		if known, _, _ := cmd.Find(words[:1]); known == cmd {
			return UnknownCommand(cmd, words) // the flag may belong to that command
		}
	}
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	fix := "see " + cmd.CommandPath() + " --help"
	switch {
	case errors.As(err, &invalid):
		err = fmt.Errorf("--%s %s: invalid value", invalid.GetFlag().Name, invalid.GetValue())
		switch invalid.GetFlag().Value.Type() {
		case "int":
			fix = "give a number"
		case "duration":
			fix = "give a time with its unit, such as 30s or 5m"
		case "string", "func", "boolfunc": // refused by a flag of our own, which says what to write
			fix = errors.Unwrap(invalid).Error()
		}
	case errors.As(err, &unknown) && strings.Trim(unknown.GetSpecifiedShortnames(), "0123456789") == "" && unknown.GetSpecifiedShortnames() != "":
		err = fmt.Errorf("-%s is negative", unknown.GetSpecifiedShortnames())
		fix = "give 0 or a positive number"
		if cmd.Flags().Lookup("signal") != nil {
			err, fix = fmt.Errorf("-%s is not a flag", unknown.GetSpecifiedShortnames()), "write a signal as --signal "+unknown.GetSpecifiedShortnames()
		}
	case errors.As(err, &unknown) && foreignFlagAdvice(cmd, unknown.GetSpecifiedName()) != "":
		fix = foreignFlagAdvice(cmd, unknown.GetSpecifiedName())
	case errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "":
		if similar := similarFlags(cmd, unknown.GetSpecifiedName()); len(similar) > 0 {
			fix = "did you mean --" + strings.Join(similar, " or --") + "?"
		}
	}
	return UsageError("%s%v; %s", ErrorPrefix(cmd), err, fix)
}

// similarFlags compares names of flags as cobra compares those of commands.
func similarFlags(cmd *cobra.Command, name string) []string {
	names := &cobra.Command{SuggestionsMinimumDistance: 2}
	add := func(f *pflag.Flag) {
		if !f.Hidden {
			names.AddCommand(&cobra.Command{Use: f.Name, Run: func(*cobra.Command, []string) {}})
		}
	}
	cmd.LocalFlags().VisitAll(add)
	cmd.InheritedFlags().VisitAll(add)
	// Two edits turn any short word into another one.
	return slices.DeleteFunc(names.SuggestionsFor(name), func(flag string) bool {
		return len(name) <= 3 && !strings.HasPrefix(flag, name) && !Mistyped(name, flag)
	})
}
