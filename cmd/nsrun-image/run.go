package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/dockerview"
	"github.com/clusterd/clusterd/cmd/release"
	"github.com/clusterd/clusterd/unit/lib/escape"
	"github.com/clusterd/clusterd/unit/lib/exitcause"
)

// Exit codes, docker's where docker has one. Package exitcause has the code of a failure.
const (
	exitDone        = 0
	exitUsage       = 125
	exitInterrupted = 130
)

// usageError says that the command line makes no sense; the caller that prints it adds
// where to find help.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func isUsage(err error) bool {
	return errors.As(err, &usageError{}) || errors.As(err, &dockerview.SyntaxError{})
}

// tool is one call of the program.
type tool struct {
	warnOfPolicy sync.Once

	name       string // as people called it: nsrun, docker, nsrun-image
	verb       string // "" before it is known
	stdin      io.Reader
	stdout     *escape.Results
	stderr     io.Writer
	root       string
	registries string
	policyFile string
}

// run is the program without its process. args begins with the program's name.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	printed := &escape.Results{To: escape.OnTerminal(stdout)}
	t := &tool{name: calledAs(args[0]), stdin: stdin, stdout: printed, stderr: stderr}
	err := t.dispatch(ctx, args[1:])
	if (err == nil || errors.Is(err, flag.ErrHelp)) && printed.Err != nil {
		err = fmt.Errorf("print the result: %w", printed.Err)
	}
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		hint := ""
		if isUsage(err) {
			hint = "; see " + strings.Join(strings.Fields(t.name+" "+t.verb+" --help"), " ")
		}
		fmt.Fprintf(stderr, "%s: %s%s\n", t.name, image.PrintableLines(err.Error()), hint)
	}
	return exitCode(ctx, err)
}

// calledAs is the name that messages begin with: nsrun hands its verbs over
// under its own name.
func calledAs(program string) string {
	switch base := filepath.Base(program); base {
	case "nsrun", "docker":
		return base
	}
	return "nsrun-image"
}

func exitCode(ctx context.Context, err error) int {
	switch {
	case err == nil, errors.Is(err, flag.ErrHelp):
		return exitDone
	case isUsage(err):
		return exitUsage
	case ctx.Err() != nil:
		return exitInterrupted
	}
	return exitcause.Code(err)
}

func (t *tool) dispatch(ctx context.Context, args []string) error {
	flags := t.flags("")
	flags.StringVar(&t.root, "root", defaultRoot(), "")
	flags.StringVar(&t.registries, "registries", defaultRegistries(), "")
	flags.StringVar(&t.policyFile, "policy", image.SettingsFile(image.PolicyFile), "")
	showVersion := flags.Bool("version", false, "")
	if err := flags.Parse(args); errors.Is(err, flag.ErrHelp) {
		return t.helpAll()
	} else if err != nil {
		return usageError{err}
	}
	if *showVersion {
		return t.version(ctx, nil)
	}
	if flags.NArg() == 0 {
		return t.helpAll()
	}
	v, ok := verbOf(flags.Arg(0))
	if !ok {
		return usageError{fmt.Errorf("unknown verb %q", flags.Arg(0))}
	}
	t.verb = v.name
	if os.Geteuid() == 0 {
		if err := image.LoadEnvironment(image.PullEnvironment); err != nil {
			t.say("warning: %v", err)
		}
	}
	return v.do(t, ctx, flags.Args()[1:])
}

// say prints a remark besides the result.
func (t *tool) say(format string, args ...any) {
	fmt.Fprintf(t.stderr, t.name+": "+format+"\n", args...)
}

func (t *tool) version(_ context.Context, args []string) error {
	if rest, err := t.parse(t.flags("version"), args); err != nil || len(rest) > 0 {
		return errors.Join(err, tooMany("version", rest))
	}
	_, err := fmt.Fprintln(t.stdout, "nsrun-image", release.Version())
	return err
}

func (t *tool) store() (*image.Store, error) {
	if t.root == "" {
		return nil, fmt.Errorf("no home directory is known for user %d; set HOME or give --root", os.Geteuid())
	}
	return image.Open(t.root)
}

// defaultRoot is root's store, or the user's own; "" if the user has no home.
func defaultRoot() string {
	if os.Geteuid() == 0 {
		return image.Dir
	}
	return rootOf(os.Getenv("XDG_DATA_HOME"), os.Getenv("HOME"))
}

func rootOf(data, home string) string {
	if !filepath.IsAbs(data) {
		if !filepath.IsAbs(home) || filepath.Clean(home) == "/" {
			return ""
		}
		data = filepath.Join(home, ".local", "share")
	}
	return filepath.Join(data, "nsrun", "images")
}

// defaultRegistries is the machine's file, or the user's own where there is one.
func defaultRegistries() string {
	machines := image.SettingsFile(image.RegistriesFile)
	dir, err := os.UserConfigDir()
	if err != nil || os.Geteuid() == 0 || machines != image.RegistriesFile {
		return machines
	}
	own := filepath.Join(dir, "nsrun", filepath.Base(image.RegistriesFile))
	if _, err := os.Stat(own); err != nil {
		return machines
	}
	return own
}

// policy returns the policy in force, and warns if that is not what its file says.
func (t *tool) policy() (*image.Policy, error) {
	p, err := image.PolicyInForce(t.policyFile, t.root)
	if err == nil && p.Mistake != nil {
		t.warnOfPolicy.Do(func() { t.say("warning: %v", p.Mistake) })
	}
	return p, err
}
