package web

import (
	"context"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/journalcmd"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/output"
	"github.com/clusterd/clusterd/registry/api"
)

func openEvents(v *visit) func() (page, error) {
	f := filterOf(v.Request)
	v.drawn = func() {
		v.sendLines(v.Context(), func(ctx context.Context, ask api.JournalRequest, to *feed) error {
			return journalcmd.ReadSentences(ctx, v.client, ask, strings.Fields(f.Search), to, func(s journalcmd.Sentence) { to.add(lineOfEvent(s)) })
		})
	}
	return func() (page, error) {
		if !v.caller.May(api.ForViewers) {
			return page{}, api.Refused("a deployer can't read the cluster's events; each of its applications has a journal")
		}
		return newPage("Events", "events.html", f), nil
	}
}

func lineOfEvent(s journalcmd.Sentence) line {
	priority := map[string]string{output.Red: "3", output.Orange: "4"}[s.Colour]
	return line{s.Time.UnixMilli(), s.Subject, priority, output.CutTo(output.PrintableLines(s.Text), lineMax)}
}
