// Package prompt gets passphrases and other secret texts from the user: typed on the
// terminal without an echo, or from a file.
package prompt

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/unit/lib/smallfile"
)

// Hidden writes the question to w and reads a line from the terminal on standard input,
// without showing it. The terminal is set back when ctx ends, too.
func Hidden(ctx context.Context, w io.Writer, question string) ([]byte, error) {
	terminal := int(os.Stdin.Fd())
	before, err := unix.IoctlGetTermios(terminal, getTermios)
	if err != nil {
		return nil, err
	}
	silent := *before
	silent.Lflag &^= unix.ECHO // before the question, because some users type at once
	if err := unix.IoctlSetTermios(terminal, setTermios, &silent); err != nil {
		return nil, err
	}
	defer func() { _ = unix.IoctlSetTermios(terminal, setTermios, before) }()
	fmt.Fprint(w, question)
	defer fmt.Fprintln(w)
	return Interruptible(ctx, func() ([]byte, error) { return term.ReadPassword(terminal) })
}

// FirstLine returns the passphrase in a file: its first line, without the line end.
func FirstLine(ctx context.Context, file string) (string, error) {
	text, err := Interruptible(ctx, func() ([]byte, error) { return smallfile.Read(file) })
	if err != nil {
		return "", err
	}
	line, _, _ := strings.Cut(string(text), "\n")
	if line = strings.TrimSuffix(line, "\r"); line == "" {
		return "", errors.New("its first line is empty")
	}
	return line, nil
}

// Interruptible returns what read returns, or ctx's error as soon as ctx ends. A read from
// a terminal or a pipe can't be cancelled, so it then goes on until the program exits.
func Interruptible[T any](ctx context.Context, read func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := read()
		done <- result{value, err}
	}()
	select {
	case <-ctx.Done():
		var none T
		return none, ctx.Err()
	case r := <-done:
		return r.value, r.err
	}
}

// Confirm writes the question to w, and reports whether the answer on standard input is yes.
func Confirm(ctx context.Context, w io.Writer, question string) (bool, error) {
	fmt.Fprint(w, question+" [y/N] ")
	return Interruptible(ctx, func() (bool, error) {
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n') // the end of the input is a no
		answer := strings.ToLower(strings.TrimSpace(line))
		return answer == "y" || answer == "yes", nil
	})
}
