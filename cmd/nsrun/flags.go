package main

import (
	"errors"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/clusterd/clusterd/unit/lib/suggest"
	docker "github.com/clusterd/clusterd/unit/run"
)

// flag is one option of a verb. Exactly one of set, text and why is given. For run,
// package unit/run has the rest: see [ofRun].
type flag struct {
	long  string // without dashes
	short byte   // 0: none
	set   func(on bool)
	text  func(value string) error
	why   string // not done here: what to do instead
	takes bool   // with why: docker's takes a value
	arg   string // what help calls the value
	about string

	judge func(docker.Reader, string) error // checks a value; nil: text does all checking
}

// parse reads flags as docker does: see [docker.Parse].
func parse(flags []flag, args []string, mixed bool) (rest []string, err error) {
	find := func(name string) *flag { return named(flags, name) }
	return parseBy(find, func(yield func(string) bool) {
		for _, f := range flags {
			if !yield(f.long) {
				return
			}
		}
	}, args, mixed)
}

// errNoFlag is followed, for people, by where to look: see [app.exitCode].
var errNoFlag = errors.New("no such flag")

// parseBy is parse for flags that find knows, by a long name or a letter. The long
// names are for suggestions.
func parseBy(find func(name string) *flag, names iter.Seq[string], args []string, mixed bool) (rest []string, err error) {
	value := func(name string) (takes, known bool) {
		f := find(name)
		return f != nil && (f.text != nil || f.takes), f != nil
	}
	rest, err = docker.Parse(args, mixed, value, func(g docker.Given) error {
		if f := find(strings.TrimLeft(g.As, "-")); f != nil {
			return f.apply(g)
		}
		return fmt.Errorf("%s: %w%s", g.As, errNoFlag, didYouMean(g.Name, "--", names))
	})
	if err != nil {
		return nil, usageError{err}
	}
	return rest, nil
}

func named(flags []flag, name string) *flag {
	for i := range flags {
		if f := &flags[i]; f.long == name && name != "" || len(name) == 1 && f.short == name[0] {
			return f
		}
	}
	return nil
}

// apply does what a flag says.
func (f *flag) apply(g docker.Given) error {
	on := true
	if f.text == nil && !f.takes && g.Has {
		var ok bool
		if on, ok = docker.ParseBool(g.Value); !ok {
			return fmt.Errorf("%s=%s: true or false", g.As, g.Value)
		}
	}
	switch {
	case f.why != "" && !on: // --privileged=false asks for the default
		return nil
	case f.why != "":
		return fmt.Errorf("%s: %s", g.As, f.why)
	case f.text == nil:
		f.set(on)
		return nil
	case !g.Has:
		return fmt.Errorf("%s: needs a value", g.As)
	}
	if f.judge != nil {
		if err := f.judge(docker.Reader{}, g.Value); err != nil {
			return fmt.Errorf("--%s=%s: %w", f.long, g.Value, err)
		}
	}
	if err := f.text(g.Value); err != nil {
		return fmt.Errorf("%s: %w", g.As, err)
	}
	return nil
}

// didYouMean names the entry of known that was probably meant by word, as a part
// of a message; nothing when none is similar.
func didYouMean(word, dashes string, known iter.Seq[string]) string {
	if best := suggest.Word(word, known); best != "" {
		return "; did you mean " + dashes + best + "?"
	}
	return ""
}

// What flags store to.

func boolean(at *bool) func(bool) { return func(on bool) { *at = on } }

// ignored are flags that ask for what happens anyway.
func ignored(string) error { return nil }

func text(at *string) func(string) error {
	return func(v string) error { *at = v; return nil }
}

func list(at *[]string) func(string) error {
	return func(v string) error { *at = append(*at, v); return nil }
}

// secondsMax is sixty-eight years.
const secondsMax = 1<<31 - 1

// seconds reads a whole number of seconds, as docker's -t: -1 means no limit.
func seconds(at *time.Duration) func(string) error {
	return func(v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < -1 || n > secondsMax {
			return fmt.Errorf("%s: a number of seconds, or -1 for no limit", v)
		}
		if n == -1 {
			n = secondsMax
		}
		*at = time.Duration(n) * time.Second
		return nil
	}
}

// usage lists flags for help, those that do something first.
func usage(flags []flag) string {
	var b strings.Builder
	for _, f := range flags {
		if f.about == "" || f.long == "" {
			continue
		}
		name := "    --" + f.long
		if f.short != 0 {
			name = "-" + string(f.short) + ", --" + f.long
		}
		if f.arg != "" {
			name += " " + f.arg
		}
		fmt.Fprintf(&b, "  %-28s %s\n", name, f.about)
	}
	return b.String()
}

func formatFlags(format *string) []flag {
	return []flag{{long: "format", short: 'f', text: text(format), arg: "TEMPLATE", about: "format with a Go template, or json for all fields"}}
}

func tooMany(rest []string) error {
	if len(rest) == 0 {
		return nil
	}
	return usageError{fmt.Errorf("%s: takes no arguments", rest[0])}
}
