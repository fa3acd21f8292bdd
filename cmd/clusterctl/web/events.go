package web

import (
	"context"
	"strings"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/registry/api"
)

type eventsPage struct {
	filter
	Of string // the only unit or machine whose events it shows; empty: all
	At address
}

func openEvents(v *visit) func() (page, error) {
	p := eventsPage{filterOf(v.Request), v.URL.Query().Get("of"), address(v.URL.Query())}
	v.drawn = func() {
		v.sendLines(v.Context(), func(ctx context.Context, ask api.JournalRequest, to *feed) error {
			if p.Search != "" {
				ask.Lines = -1 // the machines have only the fields of an event, and can't search its sentence
			}
			return journalcmd.ReadSentences(ctx, v.client, ask, strings.Fields(p.Of), to, func(s journalcmd.Sentence) {
				if mentions(s, p.Search) {
					to.add(lineOfEvent(s))
				}
			})
		})
	}
	return func() (page, error) {
		if !v.caller.May(api.ForViewers) {
			return page{}, api.Refused("a deployer can't read the cluster's events; each of its applications has a journal")
		}
		return newPage("Events", "events.html", p), nil
	}
}

// mentions says whether an event's line contains a text, in any case. Lines name most services without their suffix.
func mentions(s journalcmd.Sentence, text string) bool {
	text = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(text)), ".service")
	return strings.Contains(strings.ToLower(s.Subject+" "+s.Text), text)
}

func lineOfEvent(s journalcmd.Sentence) line {
	priority := map[string]string{output.Red: "3", output.Orange: "4"}[s.Colour]
	return line{s.Time.UnixMilli(), s.Subject, priority, output.CutTo(output.PrintableLines(s.Text), lineMax)}
}
