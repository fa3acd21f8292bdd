package journalcmd

import (
	"context"
	"io"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
)

// ReadVolumeMoves returns the events in which replicated volumes have left a machine, or any if from is empty.
// The oldest is first. Each says where the volumes went, and what was lost. Of ask it takes the times and Lines.
func ReadVolumeMoves(
	ctx context.Context, client *api.Client, ask api.JournalRequest, from registry.MachineID,
) (moves []Sentence, err error) {
	fields := []string{eventField + "EVENT=" + registry.EventVolume}
	if from != "" {
		fields = append(fields, eventField+"LEAVES="+string(from))
	}
	ask.Fields = [][]string{fields}
	err = readEvents(ctx, cli.NewWithClient(client, nil, io.Discard), client, ask, func(e event) error {
		if e.From != "" {
			moves = append(moves, Sentence{Time: e.Time, Subject: strings.TrimSuffix(e.Unit, ".service"), Text: e.Reason})
		}
		return nil
	})
	return moves, err
}
