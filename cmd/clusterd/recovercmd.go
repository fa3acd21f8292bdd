package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/clusterd/clusterd/cmd/clusterd/node"
)

func recoverCommand(o *options, stdout io.Writer) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "continue with this control machine alone, when most of them are lost",
		Long: `Use recover when most control machines are lost for good. Until then the cluster runs
its units, but takes no changes. recover makes this control machine the only one, with
the data that it has. Stop clusterd here first.

No unit stops. The other machines find this one by themselves, and become control
machines as before. So do lost machines that come back after all.`,
		Example: "  systemctl stop clusterd && clusterd recover && systemctl start clusterd",
		Args:    usage(cobra.NoArgs),
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, err := o.load(cmd.Flags())
		if err != nil {
			return usageError{err}
		}
		if err := node.RecoverCluster(cmd.Context(), c.Config, stdout, func() error { return agreed(cmd.Context(), stdout, yes) }); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	}
	return cmd
}

// agreed asks on a terminal; elsewhere --yes is required.
func agreed(ctx context.Context, stdout io.Writer, yes bool) error {
	if yes {
		return nil
	}
	if !term.IsTerminal(int(os.Stdin.Fd())) {
		return usageError{errors.New("there is nobody to ask; read what it would do, then write --yes")}
	}
	fmt.Fprint(stdout, "Do that? [y/N] ")
	answers := make(chan string, 1)
	go func() { // ends with the program
		line, _ := bufio.NewReader(os.Stdin).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case answer := <-answers:
		if answer != "y" && answer != "yes" {
			return errors.New("nothing is changed")
		}
	}
	return nil
}
