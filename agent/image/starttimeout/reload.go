package starttimeout

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/clusterd/clusterd/agent/linux/kernelwatch"
)

// onReload calls do while systemd reads its units again, until stop is called.
//
// After that systemd measures a start's timeout from the beginning of the start again,
// and would at once end a start that was given extra time. It empties its generators'
// directories first, which are next to its socket. A message sent then waits in that
// socket, and systemd reads it before it looks at the time.
func onReload(dir string, do func()) (stop func()) {
	files, err := kernelwatch.NewFiles()
	if err != nil {
		return func() {}
	}
	if files.Add(dir, unix.IN_CREATE|unix.IN_DELETE|unix.IN_ONLYDIR) != nil {
		return files.Close
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		defer files.Close()
		for {
			events, err := files.Next(ctx)
			if err != nil {
				return
			}
			if slices.ContainsFunc(events, mayBeReload) {
				do()
			}
		}
	}()
	return stop
}

func mayBeReload(e kernelwatch.Event) bool {
	return e.Overflow() || strings.Contains(e.Name, "generator")
}
