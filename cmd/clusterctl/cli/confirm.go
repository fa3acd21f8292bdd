package cli

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/output"
	"github.com/clusterd/clusterd/cmd/prompt"
	"github.com/clusterd/clusterd/registry/api"
)

// Confirm asks on the terminal, and is nil when the answer is yes. Scripts have to write
// --yes instead.
func (p *Program) Confirm(ctx context.Context, verb, question string) error {
	if !output.IsTerminal(os.Stdin) {
		return UsageError("%s: there is no terminal to ask for confirmation: %s To confirm, add --yes", verb, question)
	}
	fmt.Fprint(p.Stderr, question+" [y/N] ")
	answers := make(chan string, 1)
	go func() { // ends with the program: a read from a terminal can't be interrupted
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
		return Failure(api.ExitFailed, "%s: nothing is changed", verb)
	}
}

// ReadPassword asks for a secret twice; the input is hidden.
func (p *Program) ReadPassword(ctx context.Context, question string) ([]byte, error) {
	text, err := prompt.Hidden(ctx, p.Stderr, question)
	if err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return nil, UsageError("nothing was typed")
	}
	again, err := prompt.Hidden(ctx, p.Stderr, "Once more: ")
	if err == nil && !bytes.Equal(text, again) {
		err = UsageError("the two inputs differ; nothing is changed")
	}
	return text, err
}
