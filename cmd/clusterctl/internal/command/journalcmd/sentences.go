package journalcmd

import (
	"cmp"
	"context"
	"io"
	"time"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli"
	"github.com/clusterd/clusterd/registry/api"
)

// Sentence is an event in the words of clusterctl events.
type Sentence struct {
	Time          time.Time
	Subject, Text string
	Colour        string // output.Red for a failure, output.Orange for a warning, or empty
}

// ReadSentences passes on the events of the units and machines in about; without any, all events.
// Of ask it takes the times, Lines and Follow. Each note is one write to notes.
func ReadSentences(ctx context.Context, client *api.Client, ask api.JournalRequest, about []string, notes io.Writer, take func(Sentence)) error {
	p := cli.NewWithClient(client, nil, notes)
	query, err := newEventQuery(ctx, p, client, about)
	if err != nil {
		return err
	}
	ask.Fields = query.fields
	return readEvents(ctx, p, client, ask, func(e event) error {
		e.Hostname = cmp.Or(e.Hostname, query.host(e.Machine))
		subject, text := query.sentence(e)
		take(Sentence{e.Time, subject, text, e.colour()})
		return nil
	})
}

// SetPeriod limits a request to the times of --since and --until, which are read in the zone of now.
func SetPeriod(ask *api.JournalRequest, since, until string, now time.Time) error {
	ask.Since, ask.Until = since, until
	return absolute(now, &ask.Since, &ask.Until)
}
