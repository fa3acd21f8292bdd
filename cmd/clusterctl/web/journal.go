package web

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/clusterd/clusterd/cmd/clusterctl/internal/cli/output"
	"github.com/clusterd/clusterd/cmd/clusterctl/internal/command/journalcmd"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/unit"
)

// lineMax is how many characters of a line are shown.
const lineMax = 2000

// journalOf is the lines of units that contain the view's search text.
func (v *visit) journalOf(units ...string) source {
	return func(ctx context.Context, ask api.JournalRequest, to *feed) error {
		ask.Units, ask.Show = units, []string{"MESSAGE", "PRIORITY", "_HOSTNAME"}
		if len(units) > 1 {
			ask.Show = append(ask.Show, "UNIT", "_SYSTEMD_UNIT")
		}
		if search := filterOf(v.Request).Search; search != "" {
			ask.Grep = "(?i)" + regexp.QuoteMeta(search)
		}
		for e, err := range v.client.ReadJournal(ctx, ask) {
			switch {
			case err != nil:
				return err
			case e.Note != "":
				fmt.Fprint(to, e.Note)
			default:
				to.add(lineOf(e, len(units) > 1))
			}
		}
		return nil
	}
}

type journalPage struct {
	Set    string
	Filter filter
}

// openAppJournal reads the journal anew when a release adds or removes units.
func openAppJournal(v *visit) func() (page, error) {
	set := v.PathValue("set")
	var followed []string
	stop := func() {}
	return func() (page, error) {
		list, err := v.client.UnitsOfSet(v.Context(), set)
		names := namesWithJournal(list.Units)
		if err == nil && len(names) == 0 {
			err = api.NotFound("there is no application %s with units; the overview lists them", set)
		}
		if err != nil {
			stop()
			followed = nil
			return page{}, err
		}
		if !slices.Equal(names, followed) {
			stop()
			var ctx context.Context
			ctx, stop = context.WithCancel(v.Context())
			followed, v.drawn = names, func() { v.sendLines(ctx, v.journalOf(names...)) }
		}
		return newPage("Journal of "+set, "journal.html", journalPage{set, filterOf(v.Request)}), nil
	}
}

func namesWithJournal(units []api.Unit) (names []string) {
	for _, u := range units {
		if !u.Template {
			names = append(names, string(u.Name))
		}
	}
	return names
}

// terminalCodes matches the escape sequences of ECMA-48: those for colours and the cursor, those for
// links and titles, and short ones such as that of tput sgr0.
var terminalCodes = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\x1b(\[[0-?]*[ -/]*[@-~]|\][^\a\x1b]*(\a|\x1b\\)|[ -/]*[0-~])`)
})

func lineOf(e api.JournalEntry, withUnit bool) line {
	field := journalcmd.Fields(e)
	text := strings.ReplaceAll(strings.TrimRight(field("MESSAGE"), "\r\n"), "\t", "    ")
	if strings.Contains(text, "\x1b") {
		text = terminalCodes().ReplaceAllString(text, "")
	}
	from := cmp.Or(field("_HOSTNAME"), e.Machine.Short())
	if withUnit {
		from += " " + short(unit.Name(cmp.Or(field("UNIT"), field("_SYSTEMD_UNIT"))))
	}
	return line{e.Time.UnixMilli(), from, field("PRIORITY"), output.CutTo(output.PrintableLines(text), lineMax)}
}
