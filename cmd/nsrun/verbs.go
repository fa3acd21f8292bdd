package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/runtime"
	"github.com/clusterd/clusterd/agent/runtime/store"
	"github.com/clusterd/clusterd/unit/lib/escape"
)

func stopFlags(limit *time.Duration, signal, unit *string, deaf *bool) []flag {
	return []flag{
		{long: "deaf", set: boolean(deaf), about: "only containers that ignore TERM, for which systemd would wait until its timeout"},
		{long: "unit", text: text(unit), arg: "UNIT", about: "the container of this systemd unit, for its ExecStop="},
		{long: "time", short: 't', text: seconds(limit), arg: "SECONDS", about: "how long to wait before killing (default: as given to run, or 10)"},
		{long: "timeout", text: seconds(limit)},
		{long: "signal", short: 's', text: text(signal), arg: "SIGNAL", about: "the signal to send (default: as given to run, or TERM)"},
	}
}

func (a *app) stop(args []string) error {
	limit, signal, unit, deaf := time.Duration(-1), "", "", false
	files := cidFiles{}
	names, err := parse(append(stopFlags(&limit, &signal, &unit, &deaf), files.flags()...), args, true)
	if err == nil {
		names, err = files.add(names)
	}
	if err != nil {
		return err
	}
	if unit != "" {
		own, err := a.dir.OfUnit(unit)
		if err != nil {
			return err
		}
		for _, c := range own.Containers {
			if c.Live != nil && !slices.Contains(names, c.Name) {
				names = append(names, c.Name)
			}
		}
	}
	if len(names) == 0 && (unit != "" || files.ignore) {
		return nil
	}
	if signal != "" {
		if _, err := runtime.ParseSignal(signal); err != nil {
			return usageError{err}
		}
	}
	defer a.keepNetworks(names)()
	stop := func(name string) error { return a.stopAndFlush(name, signal, limit) }
	if deaf {
		isStopping := func() bool { return unit == "" || isDeactivating(unit) }
		stop = func(name string) error { return a.dir.StopDeaf(name, isStopping) }
	}
	return a.each(names, func(name string) error {
		err := a.stopOne(name, stop)
		if errors.Is(err, store.ErrUnknown) && bySystemd() {
			return errNothing // an ExecStop= comes after a job's own end, too
		}
		if errors.Is(err, store.ErrUnknown) {
			// For example, it was removed when it ended: the goal is reached.
			fmt.Fprintf(a.stderr, "%s: stop: %v: nothing to stop\n", a.name, err)
			return nil
		}
		return err
	})
}

// cidFiles names containers by files that run --cidfile wrote, as the units do that
// podman generates.
type cidFiles struct {
	files  []string
	ignore bool
}

func (c *cidFiles) flags() []flag {
	return []flag{
		{long: "cidfile", text: list(&c.files), arg: "FILE", about: "the container whose id run --cidfile wrote there"},
		{long: "ignore", short: 'i', set: boolean(&c.ignore), about: "ignore a container or file that doesn't exist"},
	}
}

// add returns names and those of the files.
func (c *cidFiles) add(names []string) ([]string, error) {
	for _, file := range c.files {
		id, err := os.ReadFile(file)
		switch {
		case c.ignore && errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, fmt.Errorf("--cidfile: %w", err)
		case strings.TrimSpace(string(id)) == "":
			return nil, fmt.Errorf("--cidfile=%s: there is no id in it", file)
		default:
			names = append(names, strings.TrimSpace(string(id)))
		}
	}
	return names, nil
}

func killFlags(signal *string) []flag {
	return []flag{{long: "signal", short: 's', text: text(signal), arg: "SIGNAL", about: "TERM, SIGTERM or 15 (default KILL)"}}
}

func (a *app) kill(args []string) error {
	name := "KILL"
	names, err := parse(killFlags(&name), args, true)
	if err != nil {
		return err
	}
	sig, err := runtime.ParseSignal(name)
	if err != nil {
		return usageError{err}
	}
	defer a.keepNetworks(names)()
	kill := func(name string) error { return a.dir.Kill(name, sig) }
	if sig != unix.SIGKILL {
		return a.each(names, kill)
	}
	return a.each(names, func(name string) error { return a.stopOne(name, kill) })
}

func rmFlags(force, volumes *bool) []flag {
	return []flag{
		{long: "force", short: 'f', set: boolean(force), about: "kill a running container; ignore one that doesn't exist"},
		{long: "volumes", short: 'v', set: boolean(volumes), about: "also remove its anonymous volumes"},
		{long: "link", short: 'l', why: "there are no links"},
		{long: "time", short: 't', text: func(string) error { return nil }}, // podman's: with --force it is at once
	}
}

func (a *app) rm(args []string) error {
	var force, volumes bool
	files := cidFiles{}
	names, err := parse(append(rmFlags(&force, &volumes), files.flags()...), args, true)
	if err == nil {
		names, err = files.add(names)
	}
	if err != nil || len(names) == 0 && files.ignore {
		return err
	}
	defer a.keepNetworks(names)()
	return a.each(names, func(name string) error {
		err := a.remove(name, force, volumes)
		if files.ignore && errors.Is(err, store.ErrUnknown) {
			return errNothing
		}
		return err
	})
}

// replace removes a container whose name is wanted, if there is one.
func (a *app) replace(name string) error {
	if c, err := a.dir.Get(name); err == nil && c.Name != name {
		return nil // that is another container's id
	}
	defer a.keepNetworks([]string{name})()
	if err := a.remove(name, true, false); !errors.Is(err, errNothing) {
		return err
	}
	return nil
}

func (a *app) remove(name string, force, volumes bool) error {
	remove := a.dir.Remove
	if volumes {
		remove = a.dir.RemoveAll
	}
	c, err := a.dir.Get(name)
	switch {
	case force && errors.Is(err, store.ErrUnknown):
		return errNothing
	case err != nil && !errors.Is(err, store.ErrUnknown):
		return a.dir.Remove(name) // its record is damaged
	case err != nil:
		return err
	case force && c.Live != nil:
		if err := a.stopOne(c.Name, a.killNow); err != nil && !errors.Is(err, store.ErrUnknown) {
			if again, e := a.dir.Get(name); e == nil && again.Live != nil {
				return err
			}
		}
	}
	err = remove(c.Name)
	if force && errors.Is(err, store.ErrUnknown) {
		return nil // its own parent was faster: --rm
	}
	if err == nil && c.Unit == "" { // a unit removes its container again at each start, which must stay fast
		err = a.dir.SyncRemovals()
	}
	return err
}

func logsFlags(follow, stamps *bool, tail, since, until *string) []flag {
	return []flag{
		{long: "follow", short: 'f', set: boolean(follow), about: "keep printing new lines"},
		{long: "tail", short: 'n', text: text(tail), arg: "LINES", about: "only the last lines"},
		{long: "timestamps", short: 't', set: boolean(stamps), about: "with the time of each line"},
		{long: "since", text: text(since), arg: "TIME", about: "only lines since this time, in journalctl's format"},
		{long: "until", text: text(until), arg: "TIME", about: "only lines until this time"},
	}
}

func (a *app) logs(args []string) error {
	var follow, stamps bool
	var tail, since, until string
	names, err := parse(logsFlags(&follow, &stamps, &tail, &since, &until), args, true)
	if err != nil {
		return err
	}
	if len(names) != 1 {
		return usageError{errors.New("which container? write one name")}
	}
	c, err := a.dir.Get(names[0])
	if err != nil {
		return err
	}
	if c.Unit == "" {
		return fmt.Errorf("%s: not started by a systemd unit, so its output went to the program that started it", c.Name)
	}
	program, err := exec.LookPath("journalctl")
	if err != nil {
		return fmt.Errorf("%s: its output is in the journal of unit %s, but there is no journalctl here; install systemd's", c.Name, c.Unit)
	}
	query := []string{"journalctl", "--no-pager", "--quiet", "--output=cat"}
	if stamps {
		query[3] = "--output=short-iso-precise"
	}
	if follow {
		query = append(query, "--follow")
	}
	tail = cmp.Or(tail, "all")
	query = append(query, "--lines="+tail)
	if since != "" {
		query = append(query, "--since="+journalTime(since, time.Now()))
	}
	if until != "" {
		query = append(query, "--until="+journalTime(until, time.Now()))
	}
	if c.Invocation != "" {
		query = append(query, "_SYSTEMD_INVOCATION_ID="+c.Invocation)
	} else {
		query = append(query, "--unit="+c.Unit)
	}
	if _, onTerminal := a.stdout.To.(*escape.Writer); onTerminal { // journalctl passes escape sequences on
		journalctl := exec.Command(program, query[1:]...)
		journalctl.Stdout, journalctl.Stderr = a.stdout, a.stderr
		journalctl.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
		return journalctl.Run()
	}
	return fmt.Errorf("run %s: %w", program, syscall.Exec(program, query, os.Environ()))
}

// quote shortens a command for a column.
func quote(command []string) string {
	text := strings.Join(command, " ")
	if len(text) > 20 {
		text = text[:19] + "…"
	}
	return strconv.Quote(text)
}

// startAgain is docker's start and restart, which need something that remembers
// how to start a container: that is systemd.
func startAgain(verb string) func(*app, []string) error {
	return func(a *app, args []string) error {
		var ignored string
		names, err := parse([]flag{
			{long: "time", short: 't', text: text(&ignored)}, {long: "timeout", text: text(&ignored)}, {long: "signal", short: 's', text: text(&ignored)},
			{long: "attach", short: 'a', set: func(bool) {}}, {long: "interactive", short: 'i', set: func(bool) {}},
		}, args, true)
		if err != nil {
			return err
		}
		if len(names) == 0 {
			return errors.New("no container given; write its name")
		}
		var errs []error
		for _, name := range names {
			c, err := a.dir.Get(name)
			switch {
			case err != nil:
			case c.Unit != "":
				err = fmt.Errorf("%s: systemd starts it, as its unit says: systemctl %s %s", name, verb, c.Unit)
			default:
				err = fmt.Errorf("%s: a container keeps no process to start it again; run it again, or from a unit, and systemd does: systemctl %s UNIT", name, verb)
			}
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	}
}
