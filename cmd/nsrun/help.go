package main

import (
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// imageVerbs are those that nsrun-image has, and knows the flags of.
const imageVerbs = "pull images rmi load save tag history login logout verify prune"

func (con *console) help(args []string) error {
	if len(args) > 0 {
		name, rest := ungroup(args[0], args[1:])
		if (name == "volume" || name == "network") && len(rest) > 0 {
			name += " " + rest[0]
		}
		return con.helpFor(name)
	}
	fmt.Fprintf(con.stdout, "%s runs containers without a daemon. Started by systemd, it leaves the program to systemd; in a shell it waits for the program.\n\n"+
		"  %s run busybox echo hello\n  %s run --rootfs /srv/root /bin/sh -c 'id; mount'\n\nCommands:\n", con.name, con.name, con.name)
	for _, v := range verbs() {
		if v.about != "" {
			fmt.Fprintf(con.stdout, "  %-15s %s\n", v.name, v.about)
		}
	}
	fmt.Fprintf(con.stdout, "\nNetworks: bridge (the default for root), none (loopback only; the default for others), host,\ncontainer:NAME, ns:PATH, and those of network create. Exit codes of run and exec: the program's own; 125 nsrun failed, 126 not executable,\n127 not found, 128+n ended by signal n. Without root a container\nhas one id, the caller's own, which is root in there, or --user; and no network but --network=host.\n")
	return nil
}

// helpPage is the help for one verb.
type helpPage struct {
	usage   string // the arguments, after the verb
	about   string // empty: the usage line says enough
	flags   []flag
	example string // the arguments of a line to try
}

// helpPages returns the pages by verb. The flags' values go nowhere.
func helpPages() map[string]helpPage {
	const confirmed = " Nothing is removed without --force or a yes on a terminal."
	yes, str, prune := new(bool), new(string), &pruneOptions{}
	return map[string]helpPage{
		"run":     {"[FLAG…] IMAGE [COMMAND…], or run --rootfs DIR COMMAND…", "", flagsOfRun(), "run --rm busybox echo hello"},
		"exec":    {"[FLAG…] CONTAINER COMMAND…", "", execFlags(&execOptions{}), "exec web ls /"},
		"ps":      {"[FLAG…]", "", psFlags(&psOptions{}), "ps --all"},
		"inspect": {"[FLAG…] NAME…", "", inspectFlags(&inspectOptions{}), "inspect --format {{.State.Status}} web"},
		"stop":    {"[FLAG…] NAME…", "", stopFlags(new(time.Duration), str, str, yes), "stop --time 5 web"},
		"kill":    {"[FLAG…] NAME…", "", killFlags(str), "kill --signal HUP web"},
		"rm":      {"[FLAG…] NAME…", "", rmFlags(yes, yes), "rm --force web"},
		"logs":    {"[FLAG…] NAME", "", logsFlags(yes, yes, str, str, str), "logs --tail 10 web"},
		"cleanup": {"--unit UNIT: for ExecStopPost=", "", nil, ""},

		"port":        {"NAME [PORT[/PROTOCOL]]", "Prints where the ports of a container are published on the machine: all of them,\nor one (default protocol: tcp).", nil, "port web 80"},
		"healthcheck": {"run NAME", "Runs the container's health check now. Exit code 0: healthy; 1: not healthy.", nil, "healthcheck run web"},
		"wait":        {"NAME…", "Waits until each has ended and prints its exit code.", nil, "wait web"},
		"info":        {"[FLAG…]", "Shows how many containers there are, and what this machine can do for them.", formatFlags(str), "info"},
		"version":     {"[FLAG…]", "Prints name and version.", formatFlags(str), "version"},
		"help":        {"[VERB]", "Lists the commands, or explains one.", nil, "help run"},

		"container prune": {"[FLAG…]", "Removes every container that has ended." + confirmed, pruneFlags(prune)[1:], "container prune --force"},
		"system prune":    {"[FLAG…]", "Removes every container that has ended, and images that nobody needs." + confirmed, append(pruneFlags(prune), volumesFlag(prune)), "system prune --force"},

		"volume": {"create|ls|rm|inspect|prune …", "A volume is a directory of this machine, identified by a name: run --volume NAME:/DIR.\n" +
			"An empty volume is filled with the image's files at that path. volume VERB --help shows details.", nil, "volume create data"},
		"volume create":  {"[NAME]", "Makes a volume, unless it exists, and prints its name.", volumeCreateFlags(&volumeOptions{}), "volume create data"},
		"volume ls":      {"[FLAG…]", "Lists volumes.", volumeLsFlags(yes, new([]string)), "volume ls --quiet"},
		"volume rm":      {"[FLAG…] NAME…", "Removes volumes that no container uses, with their data.", volumeRmFlags(yes), "volume rm data"},
		"volume inspect": {"[FLAG…] NAME…", "Shows where volumes are.", formatFlags(str), "volume inspect data"},
		"volume prune": {"[FLAG…]", "Removes volumes without a name that no container uses." + confirmed, []flag{
			{long: "all", short: 'a', about: "also those with names, except those that units made"}, {long: "force", short: 'f', about: "don't ask"},
		}, "volume prune --force"},

		"network": {"create|ls|rm|inspect|prune …", "Containers on one network find each other by name, and those of other networks\n" +
			"don't reach them: run --network NAME. network VERB --help shows details.", nil, "network create shop"},
		"network create":  {"[FLAG…] NAME", "Makes a network and prints its id. It stays until it is removed.", networkCreateFlags(&networkCreate{}), "network create shop"},
		"network ls":      {"[FLAG…]", "Lists networks.", networkLsFlags(&networkLs{}), "network ls --quiet"},
		"network rm":      {"[FLAG…] NAME…", "Removes networks that no container is on.", networkRmFlags(yes), "network rm shop"},
		"network inspect": {"[FLAG…] NAME…", "Shows a network and the containers on it.", formatFlags(str), "network inspect shop"},
		"network prune":   {"[FLAG…]", "Removes networks that no container uses, running or not." + confirmed, pruneFlags(prune)[1:], "network prune --force"},
	}
}

func (con *console) helpFor(name string) error {
	short := strings.NewReplacer(" list", " ls", " remove", " rm").Replace(name)
	page, ok := helpPages()[short]
	switch {
	case !ok:
		return con.helpWithoutPage(name)
	case page.about == "":
		fmt.Fprintf(con.stdout, "%s %s %s\n\n%s", con.name, short, page.usage, usage(page.flags))
	case page.flags == nil:
		fmt.Fprintf(con.stdout, "Usage: %s %s %s\n\n%s\n", con.name, short, page.usage, page.about)
	default:
		fmt.Fprintf(con.stdout, "Usage: %s %s %s\n\n%s\n\n%s", con.name, short, page.usage, page.about, usage(page.flags))
	}
	if page.example != "" {
		fmt.Fprintf(con.stdout, "\nExample: %s %s\n", con.name, page.example)
	}
	return nil
}

// helpWithoutPage is for docker's groups of verbs, hidden verbs, and those of nsrun-image.
func (con *console) helpWithoutPage(name string) error {
	if verbs, ok := groups[name]; ok {
		fmt.Fprintf(con.stdout, "%s %s VERB: %s, or any verb without the word in front\n", con.name, name, strings.Join(slices.Sorted(maps.Keys(verbs)), ", "))
		return nil
	}
	for _, v := range verbs() {
		if v.name != name {
			continue
		}
		if !slices.Contains(strings.Fields(imageVerbs), name) {
			fmt.Fprintf(con.stdout, "Usage: %s %s\n\n%s\n", con.name, v.name, v.about)
			return nil
		}
		program, err := imageProgram()
		if err != nil {
			return err
		}
		ask := exec.Command(program, name, "--help")
		ask.Args[0] = con.name
		ask.Stdout, ask.Stderr = con.stdout, con.stderr
		return ask.Run()
	}
	return usageError{con.unknown(name)}
}
