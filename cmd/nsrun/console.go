package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/unit/lib/escape"
)

// console is how the command talks to its user: it prints results and help, and asks for confirmation.
// It knows nothing of the machine's containers.
type console struct {
	name   string // as the command was called: nsrun or docker
	stdout *escape.Results
	stderr io.Writer
}

// each does something to every container named. The first error doesn't hold up
// the others. Names that were dealt with are printed, as docker does, except those
// for which do returns errNothing. None are printed into the log of a unit.
func (con *console) each(names []string, do func(name string) error) error {
	if len(names) == 0 {
		return errors.New("no container given; write its name")
	}
	var errs []error
	for _, name := range names {
		switch err := do(name); {
		case err == nil && bySystemd():
		case err == nil:
			fmt.Fprintln(con.stdout, name)
		case !errors.Is(err, errNothing):
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// errNothing says that there was nothing to do, which counts as success.
var errNothing = errors.New("nothing to do")

// confirm asks, on a terminal, whether to go on.
func (con *console) confirm(o *pruneOptions, warning string) error {
	if o.force {
		return nil
	}
	if _, err := unix.IoctlGetTermios(int(os.Stdin.Fd()), unix.TCGETS); err != nil {
		return errSayIt
	}
	fmt.Fprintf(con.stderr, "WARNING! %s\nAre you sure you want to continue? [y/N] ", warning)
	answer, _ := bufio.NewReader(os.Stdin).ReadString('\n')
	if answer = strings.ToLower(strings.TrimSpace(answer)); answer == "y" || answer == "yes" {
		return nil
	}
	return errNo
}

// errSayIt says that nobody is there to be asked.
var errSayIt = errors.New("there is no terminal to ask for confirmation; add --force")

// errNo says that the answer was no, which is not a failure.
var errNo = exitError(0)
