package confine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/container"
	"github.com/clusterd/clusterd/unit/run"
)

// command is a command line that package container has generated.
type command struct {
	key   string
	line  int
	words []word // after the path of nsrun; none if the command is refused
}

// word is an argument of a command.
type word struct {
	text    string // as nsrun gets it
	written string // with its specifiers
	line    int    // the user's
}

// readCommand splits a command as systemd does.
func (c *checker) readCommand(key string, v unit.Value) command {
	cmd := command{key: key, line: c.loaded.Line(v.Line)}
	prefixes, argv, err := unit.SplitCommand(v.Text)
	if err != nil || prefixes != "" && prefixes != "-" || argv[0] != container.Program {
		return cmd
	}
	lines := c.linesOfWords(v.Line)
	for i, written := range argv[1:] {
		w := word{written: written, line: cmd.line}
		if len(lines) == len(argv) {
			w.line = lines[i+1]
		}
		w.text = c.expand(w)
		cmd.words = append(cmd.words, w)
	}
	return cmd
}

// linesOfWords returns the user's line for each word of the command that begins in a line of the
// rendered text. The renderer continues a command in a new line for each key.
func (c *checker) linesOfWords(first int) (lines []int) {
	all := strings.Split(string(c.loaded.Text), "\n")
	for n := first; n <= len(all); n++ {
		text, continued := strings.CutSuffix(all[n-1], ` \`)
		_, words, _ := unit.SplitCommand("x " + text) // with an error, the caller finds too few
		for range len(words) - 1 {
			lines = append(lines, c.loaded.Line(n))
		}
		if !continued {
			break
		}
	}
	return lines
}

// expand replaces specifiers and $$ as systemd does, and refuses what only the machine can replace.
func (c *checker) expand(w word) string {
	text, err := c.name.Expand(withoutMachineNames(w.written))
	if err != nil {
		c.refuse(w.line, "a deployer may use only specifiers that follow from the unit's name: "+err.Error(), "use %n, %N, %p, %i or %j, or %% for a percent sign")
		return w.written
	}
	// systemd replaces ${NAME} anywhere, and $NAME only as a whole word.
	if rest := strings.ReplaceAll(text, "$$", "_"); strings.HasPrefix(rest, "$") || strings.Contains(rest, "${") {
		c.refuse(w.line, "systemd would replace a variable in this line with the machine's", "write $$ to pass a $ to the container")
	}
	return strings.ReplaceAll(text, "$$", "$")
}

// withoutMachineNames puts a placeholder for the machine's host name and ID where no check depends
// on them: in the container's host name, and in the value of a variable.
func withoutMachineNames(written string) string {
	value := ""
	switch flag, rest, _ := strings.Cut(written, "="); flag {
	case "--hostname":
		value = rest
	case "--env":
		_, value, _ = strings.Cut(rest, "=")
	}
	if !strings.Contains(value, "%") {
		return written
	}
	return strings.TrimSuffix(written, value) + strings.NewReplacer("%%", "%%", "%H", "machine", "%m", "machine").Replace(value)
}

// is says whether a command begins with these words.
func (cmd command) is(words ...string) bool {
	return len(cmd.words) >= len(words) && slices.EqualFunc(cmd.words[:len(words)], words, func(w word, s string) bool { return w.text == s })
}

// subject is what a unit's ExecStart= runs or creates.
type subject struct {
	name, image string
	ownIDs      bool
}

// checkCommands allows one command that starts the unit's container, volume or network, and
// others that act on nothing else.
func (c *checker) checkCommands(commands []command) {
	var s subject
	start := slices.IndexFunc(commands, func(cmd command) bool { return cmd.key == "ExecStart" })
	for i, cmd := range commands {
		switch {
		case i != start:
		case c.section == container.Section && cmd.is("run"):
			s = c.checkRun(cmd)
		case c.section == "Volume" && cmd.is("volume", "create"):
			s = c.checkCreate(Volume, cmd)
		case c.section == "Network" && cmd.is("network", "create"):
			s = c.checkCreate(Network, cmd)
		default:
			start = -1
		}
	}
	for i, cmd := range commands {
		if i != start && !s.isTargetOf(cmd) {
			c.refuse(cmd.line, "this line becomes a command ("+cmd.key+"=) that a deployer may not run", leaveOut)
		}
	}
}

func (s subject) isTargetOf(cmd command) bool {
	only := func(words ...string) bool { return len(cmd.words) == len(words) && cmd.is(words...) }
	switch {
	case s.image == "":
		return only("network", "rm", s.name)
	case cmd.is("exec", s.name):
		return len(cmd.words) > 2 && !strings.HasPrefix(cmd.words[2].text, "-")
	case cmd.is("kill") && len(cmd.words) == 3:
		return strings.HasPrefix(cmd.words[1].text, "--signal=") && cmd.words[2].text == s.name
	}
	return only("stop", s.name) || only("pull", s.image)
}

// cutFlags returns the flags at the beginning of words, and the rest. The renderer writes a
// flag and its value as one word.
func cutFlags(words []word) (flags, rest []word) {
	end := slices.IndexFunc(words, func(w word) bool { return !strings.HasPrefix(w.text, "--") || w.text == "--" })
	if end < 0 {
		return words, nil
	}
	return words[:end], words[end:]
}

// flag returns the name and the value of a flag.
func (w word) flag() (name string, value word) {
	name, w.text, _ = strings.Cut(strings.TrimPrefix(w.text, "--"), "=")
	_, w.written, _ = strings.Cut(w.written, "=")
	return name, w
}

func (c *checker) checkRun(cmd command) (s subject) {
	flags, rest := cutFlags(cmd.words[1:])
	for _, w := range flags {
		switch name, value := w.flag(); name {
		case "name":
			s.name = value.text
			c.needName(Container, value)
		case "replace": // it acts on the container of --name
		case "userns":
			if s.ownIDs = true; value.text != "auto" && value.text != "private" {
				c.refuse(w.line, "with UserNS="+clip(value.text)+", root in the container would be root on the machine", "write UserNS=auto")
			}
		default:
			c.checkFlag(name, value)
		}
	}
	c.checkAliases(flags)
	c.checkRawSockets(flags, cmd.line)
	if !s.ownIDs {
		line := cmd.line
		if v, ok := c.source.Last(container.Section, "UserNS"); ok {
			line = v.Line
		}
		c.refuse(line, "a deployer's container needs UserNS=auto: without it, it gets the machine's IDs where a volume can't map them", "write UserNS=auto in [Container]")
	}
	if len(rest) == 0 {
		c.refuse(cmd.line, "it names no image", "write Image=")
		return s
	}
	s.image = rest[0].text
	c.checkImage(rest[0])
	return s
}

// aliasesMax bounds a container's aliases: on an overlay network, each takes an address of the cluster's range.
const aliasesMax = 32

func (c *checker) checkAliases(flags []word) {
	aliases := 0
	for _, w := range flags {
		switch name, value := w.flag(); name {
		case "network-alias":
			aliases++
		case "network":
			aliases += strings.Count(value.text, "alias=")
		}
		if aliases > aliasesMax {
			c.refuse(w.line, fmt.Sprintf("a deployer's container may have at most %d network aliases", aliasesMax), "remove some from NetworkAlias= or Network=")
			return
		}
	}
}

// checkCreate checks the command of a .volume or .network file.
func (c *checker) checkCreate(kind Kind, cmd command) subject {
	flags, rest := cutFlags(cmd.words[2:])
	for _, w := range flags {
		name, value := w.flag()
		maker, _ := container.ServiceName(value.text)
		if name == "alias" && maker == c.name || slices.Contains([]string{"ignore", "label", "driver", "uid", "gid", "internal"}, name) {
			continue
		}
		c.refuseFlag(name, w.line)
	}
	if len(rest) != 1 {
		c.refuse(cmd.line, "it does not name one "+string(kind), "write one name")
		return subject{}
	}
	name := rest[0]
	if _, overlay := c.source.Overlay(); overlay && kind == Network {
		return subject{name: name.text} // that of its file, which the unit's name claims
	}
	if v, ok := c.source.Last(c.section, c.section+"Name"); ok {
		name.line = v.Line
	} else if c.name.IsTemplate() {
		return subject{name: name.text} // each instance has a name of its own
	}
	if kind == Network && slices.Contains([]string{"bridge", "podman", "default", "private", "host", "none"}, name.text) {
		c.refuse(name.line, "the network "+name.text+" is the machine's", "choose another name")
	}
	c.needName(kind, name)
	return subject{name: name.text}
}

// needName notes the name of a container, volume or network. nsrun also finds those by the
// beginning of an ID and by the name of a file, so a name must look like neither.
func (c *checker) needName(kind Kind, w word) {
	const idPrefixMin = 4
	standIns := string(unit.Name("").StandIn())
	switch {
	case byInstance(c.name, w.written):
	case !run.IsName(w.text) || container.IsQuadlet(w.text):
		c.refuse(w.line, clip(w.text)+" can't be a deployer's "+string(kind), "use letters, digits and _.- only, and no suffix of a unit file")
	case kind == Container && strings.HasPrefix(w.text, unit.HolderPrefix):
		c.refuse(w.line, "container names that begin with "+unit.HolderPrefix+" are reserved for the machine", "choose another name")
	case kind == Container && strings.HasPrefix(w.text, standIns):
		c.refuse(w.line, "container names that begin with "+standIns+" are reserved for surge instances", "choose another name")
	case len(w.text) >= idPrefixMin && strings.Trim(w.text, "0123456789abcdef") == "":
		c.refuse(w.line, "the "+string(kind)+" "+clip(w.text)+" could be the ID of another one", "choose a name that is not a hexadecimal number")
	default:
		c.need(kind, w.text, w.line)
	}
}
