package cli

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/clusterd/clusterd/engine/advice"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/snapshot"
)

// openSaved returns a client for a saved cluster.
func (p *Program) openSaved(name string) (*api.Client, error) {
	c, err := readSaved(name)
	if err != nil {
		return nil, Failure(api.ExitUsage, "--snapshot %s: %v", name, err)
	}
	p.Note("cluster %s as it was at %s", c.ID, c.Taken.Local().Format("2006-01-02 15:04:05")) // a large one takes a while
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	p.closeSaved = cancel
	client, closed, err := advice.Open(ctx, c)
	if closed != nil {
		p.closeSaved = func() { cancel(); closed() }
	}
	if err != nil {
		return nil, err
	}
	return client, nil
}

func readSaved(name string) (snapshot.Cluster, error) {
	file, err := os.Open(name)
	if err != nil {
		return snapshot.Cluster{}, FileError(err)
	}
	defer file.Close()
	c, err := snapshot.Read(file)
	return c, FileError(err)
}
