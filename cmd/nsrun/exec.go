package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/unit/container/oneoff"
)

// execOptions is what the flags of exec say.
type execOptions struct {
	spec     runtime.ExecSpec
	env      []string
	envFiles []string
	explain  bool
	confined bool // refuse a container without a user namespace
}

func execFlags(o *execOptions) []flag {
	s := &o.spec
	return []flag{
		{long: "interactive", short: 'i', set: boolean(&s.Stdin), about: "pass standard input to the command"},
		{long: "tty", short: 't', set: boolean(&s.TTY), about: "allocate a terminal in the container; with -i for a shell"},
		{long: "env", short: 'e', text: list(&o.env), arg: "NAME[=VALUE]", about: "set a variable in addition to the container's; without a value, copy it from nsrun's environment"},
		{long: "env-file", text: list(&o.envFiles), arg: "FILE", about: "set variables from a file, one per line"},
		{long: "user", short: 'u', text: text(&s.User), arg: "USER[:GROUP]", about: "user and group, by number or by name in the container (default: the container's)"},
		{long: "workdir", short: 'w', text: text(&s.WorkDir), arg: "DIR", about: "working directory in the container (default: the container's)"},
		{long: "explain", set: boolean(&o.explain), about: "print every step and do nothing"},
		{long: "detach", short: 'd', why: "no process would wait for the command; in a shell put & after the command, in a unit give it a unit of its own"},
		{long: "privileged", why: "not supported: no process in a container has more privileges than its first program; add the capabilities to that: run --cap-add"},
		{long: "detach-keys", takes: true, why: "a program ends with its nsrun exec, so there is no detaching; leave it out"},
	}
}

func (a *app) exec(args []string) error {
	o, name, err := a.parseExec("exec", "CONTAINER", args)
	if err != nil {
		return err
	}
	err = a.execIn(name, o)
	a.logStopHook(name, err)
	return err
}

// parseExec takes apart what follows a verb that runs a command in something.
func (a *app) parseExec(verb, something string, args []string) (o *execOptions, name string, err error) {
	o = &execOptions{}
	rest, err := parse(execFlags(o), args, false)
	if err != nil {
		return nil, "", err
	}
	if len(rest) < 2 {
		return nil, "", usageError{fmt.Errorf("write a %s and a command: %s %s [FLAG…] %s COMMAND…", strings.ToLower(something), a.name, verb, something)}
	}
	o.spec.Argv = rest[1:]
	o.spec.Env, err = givenEnv(nil, o.envFiles, o.env)
	return o, rest[0], err
}

// execIn runs what o says in a container.
func (a *app) execIn(name string, o *execOptions) error {
	if o.spec.TTY && o.spec.Stdin && !o.explain {
		if err := runtime.CheckTerminal(); err != nil {
			return err
		}
	}
	if err := runtime.Seal(); err != nil {
		return err
	}
	target, err := a.dir.Hold(name)
	if err != nil {
		return err
	}
	defer target.Close()
	plan, err := runtime.MakeExec(o.spec, target.Joined)
	if err != nil {
		return fmt.Errorf("%s: %w", target.Name, err)
	}
	if o.confined && !plan.UserNS {
		return fmt.Errorf("%s: it runs with the machine's user IDs, so a deployer may run no program in it; ask an operator", target.Name)
	}
	if o.explain {
		fmt.Fprint(a.stdout, plan)
		return nil
	}
	for _, warning := range target.Warnings {
		fmt.Fprintf(a.stderr, "%s: exec %s: warning: %s\n", a.name, target.Name, warning)
	}
	code, err := target.Exec(plan)
	if hint := target.LineEndHint(plan, code); hint != "" {
		fmt.Fprintf(a.stderr, "%s: exec %s: %s\n", a.name, target.Name, hint)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", target.Name, err)
	}
	if code != 0 {
		return exitError(code)
	}
	return nil
}

// terminal checks whether run can have the terminal that --tty asks for. When systemd
// takes the container over, no process stays to serve a terminal. Units have the flag
// because their command was once typed by hand, and they work well without it.
func (a *app) terminal(s *runtime.Spec, handOver bool) error {
	switch {
	case !s.TTY:
		return nil
	case handOver:
		s.TTY = false
		if runtime.CheckTerminal() == nil { // StandardInput=tty: the program has that
			break
		}
		fmt.Fprintf(a.stderr, "%s: run: note: --tty does nothing in a unit: output goes to the journal; for a terminal of the machine's set StandardInput=tty, StandardOutput=tty and TTYPath=\n", a.name)
		return nil
	}
	if !runtime.HasEnv(s.Env, "TERM") {
		s.Env = runtime.SetEnv(s.Env, "TERM", "xterm") // which every image knows, as in docker
	}
	if s.Stdin && s.TTY {
		return runtime.CheckTerminal()
	}
	return nil
}

// execUnit is exec for a unit of systemd: in the container that it runs, or, if it is not
// meant to run one, next to its main process.
func (a *app) execUnit(args []string) error {
	o, unit, err := a.parseExec("exec-unit", "UNIT", args)
	if err != nil {
		return err
	}
	if o.spec.Argv[0] == oneoff.Start {
		return a.startOneOff(unit, o)
	}
	switch name, err := containerOf(a.dir, unit); {
	case err != nil:
		return err
	case name != "":
		return a.execIn(name, o)
	}
	pid, err := mainProcess(unit)
	if err != nil {
		return err
	}
	// A script may have started one in the meantime, and left no runtime to be seen.
	if name, err := containerOf(a.dir, unit); err != nil || name != "" {
		return cmp.Or(err, noContainerError(unit))
	}
	service, err := runtime.InspectService(pid)
	if err != nil {
		return fmt.Errorf("%s: %w", unit, err)
	}
	code, err := service.Become(o.spec)
	fmt.Fprintf(a.stderr, "%s: exec: %s: %v\n", a.name, unit, err)
	return exitError(code)
}

// execConfined is execUnit for a deployer. It never joins the unit's main process: while the
// container starts, that is nsrun itself, which is root on the machine.
func (a *app) execConfined(args []string) error {
	o, unit, err := a.parseExec("exec-confined", "UNIT", args)
	if err != nil {
		return err
	}
	o.confined = true
	if o.spec.Argv[0] == oneoff.Start {
		return a.startOneOff(unit, o)
	}
	name, err := containerOf(a.dir, unit)
	if err != nil {
		return err
	}
	if name == "" {
		return noContainerError(unit)
	}
	return a.execIn(name, o)
}

// containerOf returns the name of a unit's running container; empty if it has none.
func containerOf(dir *runtime.Dir, unit string) (string, error) {
	own, err := dir.OfUnit(unit)
	for _, c := range own.Containers {
		if c.Running() && !c.Hold {
			return c.Name, err
		}
	}
	return "", err
}
