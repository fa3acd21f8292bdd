package unit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/suggest"
	docker "github.com/clusterd/clusterd/unit/run"
)

// What a unit's commands say of containers, where they run nsrun, docker or podman.

// startsContainer returns the program of a command that runs a container, and what
// follows its run; the program is empty for any other command.
func startsContainer(command string) (program string, args []string) {
	program, args = containerVerb(command)
	args, isRun := runArguments(args)
	if !isRun {
		return "", nil
	}
	return program, args
}

// runArguments returns what follows the verb, if that is run.
func runArguments(args []string) (_ []string, isRun bool) {
	if len(args) > 0 && args[0] == "container" {
		args = args[1:]
	}
	if len(args) == 0 || args[0] != "run" {
		return nil, false
	}
	return args[1:], true
}

// containerVerb returns the program of a command that is about containers, and its verb
// with what follows that; the program is empty for any other command.
func containerVerb(command string) (program string, args []string) {
	if !mayRun(command, "nsrun", "docker", "podman") {
		return "", nil
	}
	prefixes, argv, err := SplitCommand(command)
	if err != nil {
		return "", nil
	}
	program = argv[0][strings.LastIndexByte(argv[0], '/')+1:]
	args = argv[1:]
	if strings.Contains(prefixes, "@") && len(args) > 0 {
		args = args[1:]
	}
	if program != "nsrun" && program != "docker" && program != "podman" {
		return "", nil
	}
	return program, withoutOptions(args)
}

// withoutOptions drops the options of the program itself, each of which is one word.
func withoutOptions(args []string) []string {
	for len(args) > 0 && strings.HasPrefix(args[0], "-") {
		args = args[1:]
	}
	return args
}

// mayRun rules out most commands without splitting them. Quotes and escapes may hide a name.
func mayRun(command string, programs ...string) bool {
	return strings.ContainsAny(command, `"'\`) || slices.ContainsFunc(programs, func(p string) bool { return strings.Contains(command, p) })
}

// flagsOf calls see for each flag of a run and returns what follows them. f is nil
// where the flag is unknown; then it may have a value, or none.
func flagsOf(args []string, see func(f *docker.Flag, g docker.Given)) (rest []string) {
	value := func(name string) (takes, known bool) {
		takes, known = docker.Value(name)
		return takes || !known && len(name) > 1, known
	}
	rest, _ = docker.Parse(args, false, value, func(g docker.Given) error {
		see(docker.Find(strings.TrimLeft(g.As, "-")), g)
		return nil
	})
	return rest
}

// flagValues returns the values of one flag of a command that runs a container.
func flagValues(command, flag string) (values []string) {
	_, args := startsContainer(command)
	flagsOf(args, func(f *docker.Flag, g docker.Given) {
		if f != nil && f.Name == flag {
			values = append(values, g.Value)
		}
	})
	return values
}

// detaches says whether the arguments of docker run ask for a container in the
// background.
func detaches(args []string) bool {
	detach := false
	flagsOf(args, func(f *docker.Flag, g docker.Given) {
		if f != nil && f.Name == "detach" {
			detach = isNotOff(g.Value)
		}
	})
	return detach
}

// ContainerType returns the Type= of a service whose ExecStart= is a docker run with these
// arguments. With -d docker ends when its container runs, for which oneshot and forking
// wait; here the container stays with the unit, which makes it a simple one.
func (f *File) ContainerType(args []string) string {
	kind, set := f.Last("Service", "Type")
	switch {
	case !set:
		return "simple"
	case (kind.Text == "oneshot" || kind.Text == "forking") && len(f.Values("Service", "ExecStart")) == 1 && detaches(args):
		return "simple"
	}
	return kind.Text
}

// limits are the settings of [Service] that flags of docker run stand for, such as
// MemoryMax= for --memory.
func (rs Runs) limits() map[string]Value {
	limits := map[string]Value{}
	for _, v := range rs.file.Values("Service", "ExecStart") {
		if program, args := startsContainer(v.Text); program != "" {
			s := docker.Settings{
				Set:    func(key, value string) { limits[key] = Value{Text: value, Line: v.Line} },
				Refuse: func(docker.Given, string, string) {},
				Note:   func(string, string) {},
			}
			s.All(args)
		}
	}
	for _, s := range rs.Delegation(anyRuntime).Settings {
		limits[s.Key] = s.Value
	}
	return limits
}

// containers checks the commands that run containers: what nsrun would refuse when the
// unit starts is said here. Where docker is called it may be the real docker.
func (c *checker) containers() {
	warned := false
	for _, r := range RunsOf(c.file).inSettings("ExecStartPre", "ExecStart", "ExecStartPost") {
		c.key = r.key
		network := c.container(r)
		c.detachedInShell(r)
		c.key = ""
		if !warned && r.key == "ExecStart" && !r.UsesSudo {
			warned = c.containerOfUser(r.setting, network)
		}
	}
	for _, refused := range RunsOf(c.file).Delegation(anyRuntime).refusals {
		c.key = refused.run.key
		c.complain(refused.run, refused.what, refused.fix)
		c.key = ""
	}
}

// complain reports what nsrun would refuse. In a script that is a warning: the command may never be
// reached, or its failure may be handled.
func (c *checker) complain(r containerRun, what, fix string) {
	fix = cmp.Or(fix, "see nsrun run --help")
	switch {
	case r.runtime() == "docker":
		c.warn(r.setting.Line, r.key+"=: where docker is nsrun, it fails: "+what, fix)
	case r.runtime() == "nsrun" && r.isIndirect:
		c.warn(r.setting.Line, r.key+"=: nsrun run fails: "+what, fix)
	case r.runtime() == "nsrun":
		c.fail(r.setting.Line, r.key+"=: "+what, fix)
	}
}

// detachedInShell is about -d, which works only if nsrun can hand its container over to systemd.
func (c *checker) detachedInShell(r containerRun) {
	kind, _ := c.last("Type")
	_, hasAccess := c.last("NotifyAccess")
	mayHandOver := r.key == "ExecStart" && (kind.Text == "notify" || hasAccess)
	if r.isIndirect && !mayHandOver && slices.ContainsFunc(r.values("detach"), isNotOff) {
		c.complain(r, "-d: a container stays with the program that started it", "take -d out, and make the run the last command of ExecStart=")
	}
}

func isNotOff(value string) bool {
	on, ok := docker.ParseBool(value)
	return on || !ok
}

// reader doesn't judge what is replaced before the run gets it.
func (r containerRun) reader() docker.Reader {
	replaced := "%$"
	if r.isIndirect {
		replaced += "~*{"
	}
	return docker.Reader{Open: func(part string) bool {
		// Characters that web pages put into words are already reported.
		return strings.ContainsAny(part, replaced) || strings.ContainsFunc(part, func(c rune) bool { return c > '~' })
	}}
}

// container checks one command and returns the network that it asks for.
func (c *checker) container(r containerRun) (network string) {
	read := r.reader()
	complain := func(what, fix string) { c.complain(r, what, fix) }
	left := docker.Settings{
		Set: func(string, string) {},
		Refuse: func(g docker.Given, why, fix string) {
			complain(g.As+": "+excerpt(g.Value)+" "+why, fix)
		},
		Note: func(string, string) {},
	}
	isMain := RunsOf(c.file).isMainOfService(r)
	rootfs, known := false, true
	rest := flagsOf(r.Args, func(f *docker.Flag, g docker.Given) {
		if f == nil && r.isIndirect && strings.Contains(g.As, "$") {
			return
		}
		if f == nil {
			fix := "take it out"
			if best := suggest.Word(g.Name, docker.Names()); best != "" {
				fix = "did you mean --" + best + "?"
			}
			complain(g.As+" is not a flag of run", fix)
			return
		}
		switch f.Name {
		case "network":
			network = g.Value
		case "rootfs", "infra": // neither has an image
			rootfs = true
		}
		if f.Setting != "" { // Delegation judges those of the other runs
			if known = known && !read.Open(g.Value); known && isMain {
				left.Add(f, g)
			}
			return
		}
		if err := f.Judge(read, g.Value); err != nil {
			complain(suggest.Split(fmt.Errorf("%s: %w", g.As, err)))
			return
		}
		if !r.FollowsCd {
			c.fromDirectory(r.setting.Line, r.key, f.Name, g, read)
		}
	})
	if known {
		left.Finish()
	}
	switch {
	case rootfs, len(rest) == 0 && r.isIndirect: // the image may follow a redirection
	case len(rest) == 0:
		complain("no image follows the flags", "write it after them")
	default:
		if err := read.Image(rest[0]); err != nil {
			complain(suggest.Split(fmt.Errorf("image %s: %w", excerpt(rest[0]), err)))
		}
	}
	return network
}

// fromDirectory is about a file that a command names without its whole path: that is
// read on the machine, from the directory the service runs in, and not from
// next to the unit file.
func (c *checker) fromDirectory(line int, key, flag string, g docker.Given, read docker.Reader) {
	from, instead := "", ""
	switch flag {
	case "volume":
		volume, _ := read.Volume(g.Value)
		if strings.HasPrefix(volume.Source, ".") {
			from, instead = volume.Source, "Volume="
		}
	case "env-file":
		if from = g.Value; !strings.HasPrefix(from, "./") {
			from = "./" + from
		}
		instead = "EnvironmentFile="
	}
	if from == "" || strings.HasPrefix(g.Value, "/") || read.Open(from) {
		return
	}
	fix := "write the absolute path of a file that the machines have, or " + instead + from + " in a [Container] section, which bundles the file with the unit"
	if dir, set := c.last("WorkingDirectory"); set && dir.Text != "" && dir.Text != "/" {
		c.warn(line, fmt.Sprintf("%s=: %s %s is read on the machine, in %s, and is not bundled with the unit", key, g.As, from, excerpt(dir.Text)), fix)
		return
	}
	// Not an error: units that are stored may do that and find what they made there.
	c.warn(line, fmt.Sprintf("%s=: %s %s is looked for in /, where services run, and is not bundled with the unit", key, g.As, from), fix)
}

// containerOfUser warns of User= and DynamicUser= where docker run stands for nsrun: there is no
// daemon that is root for it.
func (c *checker) containerOfUser(v Value, network string) bool {
	key := "User"
	user, ok := c.last(key)
	if dynamic, set := c.last("DynamicUser"); set && (!ok || user.Text == "") {
		if is, _ := docker.ParseBool(dynamic.Text); is {
			key, user, ok = "DynamicUser", dynamic, true
		}
	}
	prefixes, _, _ := SplitCommand(v.Text)
	if !ok || user.Text == "" || user.Text == "root" || user.Text == "0" || network == "host" || network == "none" || strings.ContainsAny(prefixes, "+!") {
		return false
	}
	c.warn(user.Line, fmt.Sprintf("with %s=%s nsrun, which has no daemon, has no root to give the container of line %d a network", key, user.Text, v.Line),
		"take "+key+"= out; --user of docker run sets the program's user")
	return true
}

// ContainerNames are the names that the service's commands give to containers, with their
// specifiers.
func (f *File) ContainerNames() []string { return f.RunFlags("name") }

// RunFlags are the values of one flag in the service's commands that run containers, with their
// specifiers.
func (f *File) RunFlags(flag string) (values []string) {
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			values = append(values, flagValues(v.Text, flag)...)
		}
	}
	return values
}

// Images are those that the service's commands run or pull, as far as they are known without a machine.
func (f *File) Images(n Name) (images []string) {
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			var rest []string
			if _, args := containerVerb(v.Text); len(args) > 1 && args[0] == "pull" {
				rest = args[len(args)-1:]
			} else if _, args := startsContainer(v.Text); len(args) > 0 {
				rest = flagsOf(args, func(*docker.Flag, docker.Given) {})
			}
			if image := knownImage(n, rest); image != "" {
				images = append(images, image)
			}
		}
	}
	return images
}

// knownImage returns the first word as an image; empty if there is none, or only a machine knows it.
func knownImage(n Name, words []string) string {
	if len(words) == 0 {
		return ""
	}
	image, err := n.Expand(words[0])
	if err != nil || strings.HasSuffix(image, ".image") {
		return ""
	}
	if _, err := docker.ParseImage(image); err != nil {
		return ""
	}
	return image
}

// Networks are the networks that the service's commands create, or put containers on, with
// their specifiers. Words such as host and bridge are among them.
func (f *File) Networks() (names []string) {
	for _, key := range []string{"ExecStartPre", "ExecStart", "ExecStartPost"} {
		for _, v := range f.Values("Service", key) {
			for _, value := range flagValues(v.Text, "network") {
				list, _, _ := strings.Cut(strings.TrimPrefix(value, "name="), ":")
				names = append(names, strings.Split(list, ",")...)
			}
			if _, args := containerVerb(v.Text); len(args) > 2 && args[0] == "network" && args[1] == "create" {
				names = append(names, args[len(args)-1])
			}
		}
	}
	return names
}
