// Whether the unit's share of the processors changes is of no interest here:
// watching for that takes a goroutine, and a thread for it, at every start.
//
//go:debug updatemaxprocs=0

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/migrate"
	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/escape"
	"github.com/clusterd/clusterd/unit/lib/textcheck"
)

func main() { os.Exit(run(os.Args, os.Stdout, os.Stderr)) }

// app is one call of the command.
type app struct {
	console
	saidRoot bool // that it lacks root, and why
	args     []string
	dir      *runtime.Dir
	store    *image.Store
}

// usageError is a wrong flag or argument: exit 125, as in docker.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

// exitError is a program's own exit code, passed on without a message.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

func run(args []string, stdout, stderr io.Writer) int {
	if runtime.Displaced() {
		fmt.Fprintln(stderr, "nsrun: a container's program is a /proc link to the machine's nsrun; give the container its own program")
		return runtime.ExitNotExecutable
	}
	a := &app{console: console{
		name:   "nsrun",
		stdout: &escape.Results{To: escape.OnTerminal(stdout)},
		stderr: escape.To(stderr),
	}}
	homeless := a.open()
	if filepath.Base(args[0]) == "docker" {
		a.name = "docker"
	}
	args = args[1:]
	a.args = args
	name := "help"
	if len(args) > 0 {
		name, args = args[0], args[1:]
	}
	switch name {
	case "--help", "-h", "-help":
		name = "help"
	case "--version", "-v", "-version":
		name = "version"
	default:
		name, args = ungroup(name, args)
	}
	for _, v := range verbs() {
		if v.name != name {
			continue
		}
		for _, arg := range args {
			if arg == "--" || len(arg) > 0 && arg[0] != '-' {
				break
			}
			if arg == "--help" || arg == "-h" && v.name != "run" { // run -h is docker's --hostname
				return a.exitCode("help", a.help([]string{name}))
			}
		}
		if v.name == "help" || v.name == "version" {
			return a.exitCode(v.name, v.do(a, args))
		}
		if homeless != nil {
			return a.exitCode(v.name, homeless)
		}
		if err := migrate.Of(a.dir.Dir).ConvertOnce(); err != nil {
			fmt.Fprintf(a.stderr, "%s: %s: warning: %v\n", a.name, v.name, err)
		}
		return a.exitCode(v.name, v.do(a, args))
	}
	return a.exitCode(name, a.unknown(name))
}

// open finds where containers and images are.
func (a *app) open() (err error) {
	dir, err := runtime.SystemDir()
	if err != nil {
		return err
	}
	if a.store, err = image.Open(dir.Images()); err != nil {
		return err
	}
	a.dir = dir
	a.dir.UseLeases(leases{store: a.store})
	return nil
}

// pasted finds an argument with a character that was copied from a web page, when it is what
// an error is about: the two look alike, so the error would be hard to understand.
func (a *app) pasted(about string) (textcheck.Sign, bool) {
	for _, arg := range a.args {
		for _, sign := range textcheck.Find(arg, textcheck.Command) {
			if strings.Contains(about, sign.Word) {
				return sign, true
			}
		}
	}
	return textcheck.Sign{}, false
}

// exitCode prints an error and turns it into docker's number for it.
func (a *app) exitCode(verb string, err error) int {
	var exit exitError
	if err == nil && a.stdout.Err != nil {
		err = fmt.Errorf("print the result: %w", a.stdout.Err)
	}
	if err == nil {
		return 0
	}
	if errors.As(err, &exit) {
		return int(exit)
	}
	hint := ""
	if errors.Is(err, errNoFlag) {
		hint = fmt.Sprintf("; see %s help %s", a.name, verb)
	}
	if sign, ok := a.pasted(verb + " " + err.Error()); ok {
		fmt.Fprintf(a.stderr, "%s: %q has %s from a web page; %s\n", a.name, sign.Word, sign.Name, sign.Fix)
	} else {
		fmt.Fprintf(a.stderr, "%s: %s: %v%s\n", a.name, verb, err, hint)
	}
	if verb == "run" && !a.saidRoot && ofUnitsUser() {
		fmt.Fprintf(a.stderr, "%s: %s: note: %s\n", a.name, verb, withoutRoot)
	}
	var usage usageError
	switch {
	case errors.Is(err, runtime.ErrNoTerminal), verb == "exec" && (errors.Is(err, store.ErrUnknown) || errors.Is(err, runtime.ErrStopped)):
		return 1
	case errors.As(err, &usage), verb == "run", verb == "exec":
		return runtime.ExitFailed
	}
	return 1
}
