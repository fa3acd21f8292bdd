// Show is the second half of demo.sh: it takes the shop through a release and a power cut, on the
// lab that CLUSTERD_LAB names. It runs in the repository's root.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"

	"github.com/clusterd/clusterd/functional/demoshop"
	"github.com/clusterd/clusterd/functional/lab"
)

func main() {
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "demo:", err)
		os.Exit(1)
	}
}

func say(text string) { fmt.Printf("\n\033[1m%s\033[0m\n", text) }

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	l, err := lab.Open(os.Getenv("CLUSTERD_LAB"), nil)
	if err != nil {
		return err
	}
	say("Start the shop. An order succeeds only when it is on two machines.")
	shop, err := demoshop.Open(ctx, demoshop.Config{
		Lab: l, Clusterctl: "bin/clusterctl", File: "functional/testdata/demoshop/compose.yaml", Versions: 2, Terminal: os.Stdout,
	})
	if err != nil {
		return err
	}

	say("Four customers place orders at https://shop.example.org. Meanwhile, release version 2.")
	release, err := shop.Release(ctx)
	if err != nil {
		return err
	}
	machine, err := shop.Database(ctx)
	if err != nil {
		return err
	}
	say("Cut the power of " + machine + ", where the database runs, and only wait.")
	cut, err := shop.CutPower(ctx, machine)
	if err != nil {
		return err
	}

	say("What the customers saw:")
	fmt.Printf("%v\n%v\n", release, cut)
	if err := cut.CheckOutage(); err != nil {
		fmt.Printf("Note: %v. Is this host busy?\n", err)
	}
	return errors.Join(release.Check(), cut.CheckLoss())
}
