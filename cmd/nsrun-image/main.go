package main

import (
	"context"
	"os"
	"os/signal"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

func main() { os.Exit(runUntilSignal(os.Args)) }

func runUntilSignal(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	// systemd sets no HOME for services of root, but root's logins are still needed. A
	// relative HOME would mean another directory for each working directory.
	if !filepath.IsAbs(os.Getenv("HOME")) {
		os.Unsetenv("HOME")
		if u, err := user.LookupId(strconv.Itoa(os.Getuid())); err == nil && filepath.IsAbs(u.HomeDir) {
			os.Setenv("HOME", u.HomeDir)
		}
	}
	return run(ctx, args, os.Stdin, os.Stdout, os.Stderr)
}
