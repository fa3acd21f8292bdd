package remote

import (
	"context"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// showTogether gets the properties of many units with one run of systemctl for each batch of a
// machine's units. Units for which that fails are missing from the result: the caller asks for
// them one by one, which an older clusterd understands, and which gives each its own error.
func showTogether(ctx context.Context, client *api.Client, all []Target, o api.Order) map[Target]string {
	byMachine := map[registry.MachineID][]Target{}
	for _, t := range all {
		byMachine[t.Machine] = append(byMachine[t.Machine], t)
	}
	var batches [][]Target
	for _, on := range byMachine {
		if len(on) > 1 {
			batches = slices.AppendSeq(batches, slices.Chunk(on, api.OrderUnitsMax))
		}
	}
	answers := make([][]string, len(batches))
	var asking errgroup.Group
	asking.SetLimit(client.CallsAtOnce())
	for i, batch := range batches {
		asking.Go(func() error {
			answers[i] = showBatch(ctx, client, batch, o)
			return nil
		})
	}
	_ = asking.Wait() // none returns an error
	shown := map[Target]string{}
	for i, texts := range answers {
		for j, text := range texts {
			shown[batches[i][j]] = text
		}
	}
	return shown
}

// showBatch returns the properties of each of one machine's units, or nil.
func showBatch(ctx context.Context, client *api.Client, batch []Target, o api.Order) []string {
	for _, t := range batch[1:] {
		o.Also = append(o.Also, t.Name)
	}
	var said strings.Builder
	if exit, err := client.Order(ctx, batch[0].Name, batch[0].Machine, o, &said); err != nil || exit != 0 {
		return nil
	}
	texts := SplitAtEmptyLines(said.String())
	if len(texts) != len(batch) {
		return nil
	}
	return texts
}

// SplitAtEmptyLines returns what is before, between and after the empty lines of a text.
func SplitAtEmptyLines(text string) (parts []string) {
	start, at := 0, 0
	for line := range strings.Lines(text) {
		if line == "\n" {
			parts, start = append(parts, text[start:at]), at+1
		}
		at += len(line)
	}
	return append(parts, text[start:])
}
